// Upgrades clusters of the releases between the first and the latest host by host.
import { RELEASES, testUpgrade } from './support/upgrade.ts';

for (const release of RELEASES.slice(1, -1)) testUpgrade(release);
