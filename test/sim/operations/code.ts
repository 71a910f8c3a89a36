// The production code under test, in one module, so that a planted bug can load an edited copy of it.

export { MaintenanceFollower } from '../../../agent/cluster/maintenance/follower.ts';
export { admitAfterBoot } from '../../../agent/cluster/task/boot-admission.ts';
export { formerWriters } from '../../../agent/cluster/task/predecessors.ts';
export { TaskRuns } from '../../../agent/cluster/task/task-runs.ts';
export { UsageMonitor } from '../../../agent/cluster/volumes/replicated/usage-monitor.ts';
export { Control } from '../../../manager/api/control/control.ts';
export { Autoscaler } from '../../../manager/autoscaler/autoscaler.ts';
export { AlertSinks } from '../../../manager/integrations/events/alert-sinks.ts';
export { TrafficMonitor } from '../../../manager/integrations/traffic/monitor.ts';
export { LeaderLiveness } from '../../../manager/nodes/dispatcher/leader-liveness.ts';
export { Members } from '../../../manager/nodes/members/members.ts';
export { Releases } from '../../../manager/operations/releases/releases.ts';
export { nodeLossesOf, serverLossOf } from '../../../manager/problems/server-loss.ts';
export { isNeededCopy } from '../../../manager/safety/needed-copies.ts';
export { imbalancesOf } from '../../../manager/scheduling/rebalancer/requests.ts';
export { Account } from '../../../manager/scheduling/scheduler/account.ts';
export { proposeReplication } from '../../../manager/scheduling/volumes/replicated/proposals.ts';
export { leaderLoops } from '../../../manager/server/leader/loops.ts';
export { restoreCluster } from '../../../manager/server/startup/initial-state.ts';
