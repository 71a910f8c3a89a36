// Starts the hosts of a cluster of 0.6.0 with this version.
import { testColdUpgrade } from './support/cold-upgrade.ts';

testColdUpgrade('a48e61f88');
