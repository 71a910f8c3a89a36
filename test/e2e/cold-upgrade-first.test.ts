// Starts the hosts of a cluster of 0.1.0 with this version.
import { testColdUpgrade } from './support/cold-upgrade.ts';

testColdUpgrade('faa161a');
