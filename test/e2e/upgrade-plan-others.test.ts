// Upgrades clusters of the releases before the latest with `shoal cluster upgrade`.
import { RELEASES, testUpgradePlan } from './support/upgrade-plan.ts';

for (const release of RELEASES.slice(0, -1)) testUpgradePlan(release);
