import type { MaintenancePlan } from '../../../shared/gen/shoal/v1/maintenance.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { isInProgress, isOpen } from '../../../shared/maintenance/plan.ts';
import { restartsOf } from '../../../shared/model/service/restart-policy.ts';
import { enter, maintenanceActions, withState } from '../../model/nodes/maintenance-plan.ts';
import { MOVE_TIMEOUT_MS } from '../../model/volumes/move-timeouts.ts';
import { decideRebalance, withMoves } from '../../scheduling/rebalancer/decide.ts';
import { Mirror } from '../../scheduling/scheduler/mirror.ts';
import { updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';

/** Maximum number of tasks per service that move after the last reboot. */
const REBALANCE_BUDGET = 1_000;

/** Returns the actions that cancel the open plan of a cluster that was restored from a backup. */
export function abandonActions(view: ReadView): StoreAction[] {
  const cluster = view.cluster();
  const plan = cluster?.maintenance?.plan;
  if (cluster === undefined || plan === undefined || !isOpen(plan)) return [];
  const nodes = [...view.all('node')].flatMap(({ maintenance: record, ...node }) =>
    record && isInProgress(record) ? { ...node, maintenance: enter(record, 'cancelled') } : [],
  );
  const cancelled = withState(plan, 'cancelled', 'the cluster was restored from a backup');
  return maintenanceActions(cluster, { plan: cancelled }, nodes);
}

/** Returns the requests that spread the services again, because the node that was rebooted last has no stateless task. */
export function rebalanceActions(
  store: ReadView,
  plan: MaintenancePlan,
  nowMs: number,
  newId: () => string,
): StoreAction[] {
  const cluster = new Mirror();
  cluster.load(store, nowMs);
  // No node inspects these moves, so a container stays if it is older than the plan, or if a reboot has kept it for its files.
  const stays = ({ restartsInPlace, meta, status }: Task) =>
    restartsInPlace === true &&
    ((meta?.createdAtMs ?? 0) < plan.startedAtMs || restartsOf(status) > 0);
  return [...store.all('service')].flatMap((service) => {
    const policy = { afterMs: 0, budget: REBALANCE_BUDGET };
    const decision = decideRebalance({ store, cluster, nowMs, newId }, service, policy, { stays });
    if (decision.kind !== 'moves' || decision.moves.length === 0) return [];
    return updateAction(
      'service',
      withMoves(service, decision.moves, nowMs, nowMs + MOVE_TIMEOUT_MS),
    );
  });
}
