// Upgrades a cluster of the latest release with `shoal cluster upgrade`.
import { RELEASES, testUpgradePlan } from './support/upgrade-plan.ts';

for (const release of RELEASES.slice(-1)) testUpgradePlan(release);
