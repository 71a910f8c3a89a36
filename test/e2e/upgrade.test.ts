// Upgrades clusters of the first and the latest release host by host.
import { RELEASES, testUpgrade } from './support/upgrade.ts';

for (const release of RELEASES.toSpliced(1, RELEASES.length - 2)) testUpgrade(release);
