// Upgrades a cluster of the latest release host by host.
import { RELEASES, testUpgrade } from './support/upgrade.ts';

for (const release of RELEASES.slice(-1)) testUpgrade(release);
