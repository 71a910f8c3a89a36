// Upgrades clusters of the releases before the latest host by host.
import { RELEASES, testUpgrade } from './support/upgrade.ts';

for (const release of RELEASES.slice(0, -1)) testUpgrade(release);
