// The decisions for requests of the API. They load a view of their own, because any manager can serve them.
import type { Caller } from '../../../shared/access/caller.ts';
import { can } from '../../../shared/access/can.ts';
import type { Service } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Imbalance } from '../../../shared/gen/shoal/v1/operations.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { takesNewTasks } from '../../model/nodes/node-state.ts';
import { isRebalancingOff } from '../../model/services/rebalance-labels.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import type { ReadView } from '../../store/types.ts';
import { nextTask } from '../orchestrator/next-task.ts';
import { groupOf } from '../scheduler/group.ts';
import { Mirror } from '../scheduler/mirror.ts';
import { Overlay } from '../scheduler/overlay.ts';
import { plan } from '../scheduler/plan.ts';
import { fullnessStepOf } from '../scheduler/room.ts';
import { isOnNode } from '../scheduler/usage.ts';
import type { Move } from './choose.ts';
import { holdOf, isPacked, movesFor, type RebalanceView, sourcesOf } from './decide.ts';
import { reportedGoals, requestedGoals } from './goals.ts';

/** Maximum node evaluations (services × nodes) for one list of imbalances. */
const MAX_EVALUATIONS = 25_000;
const MAX_IMBALANCES = 100;

/** Returns the moves of a requested rebalance. They replace any earlier moves of the service. */
export function requestedMoves(
  store: ReadView,
  service: Service,
  budget: number,
  nowMs: number,
): Move[] {
  const { view, fewestTasks } = load(store, nowMs, service.id);
  const goals = isPacked(store) ? [] : requestedGoals(fewestTasks);
  return movesFor(view, service, budget, { goals });
}

/**
 * Returns the services of which a requested rebalance would move a task, starting with those on the most loaded nodes.
 * Unless `includesMinor` is set, it omits the imbalances that are too small to report.
 */
export function imbalancesOf(
  store: ReadView,
  caller: Caller,
  includesMinor: boolean,
  nowMs: number,
): Imbalance[] {
  if (store.count('node') < 2) return [];
  const { view, fewestTasks } = load(store, nowMs);
  const goals = (includesMinor ? requestedGoals : reportedGoals)(fewestTasks);
  const candidates = [...store.all('service')].flatMap((service) => {
    const { spec } = service;
    if (spec?.mode?.$case !== 'replicated' || isRebalancingOff(spec.labels)) return [];
    if (!can(caller, 'read', { kind: 'service', ...spec })) return [];
    const sources = sourcesOf(view, service, goals);
    if (sources.length === 0 || holdOf(view, service) !== undefined) return [];
    const highest = (values: number[]) => values.reduce((max, value) => Math.max(max, value));
    const tenths = highest(sources.map((one) => fullnessStepOf(one)));
    const tasks = highest(sources.map(({ usage }) => usage.tasks));
    return [{ service, name: spec.name, tenths, tasks }];
  });
  return candidates
    .sort((a, b) => b.tenths - a.tenths || b.tasks - a.tasks || (a.name < b.name ? -1 : 1))
    .values()
    .take(Math.ceil(MAX_EVALUATIONS / store.count('node')))
    .flatMap(({ service, name }) =>
      movesFor(view, service, 1, { goals }).map(({ imbalance }) => ({
        serviceId: service.id,
        serviceName: name,
        reason: imbalance,
      })),
    )
    .take(MAX_IMBALANCES)
    .toArray();
}

/** Loads the cluster as it will be after the moves in progress, except those of the service `ownId`. */
function load(store: ReadView, nowMs: number, ownId = '') {
  const cluster = new Mirror();
  cluster.load(store, nowMs);
  const planned = new Overlay(cluster);
  const view: RebalanceView = { store, cluster, planned, nowMs, newId: () => 'next' };
  for (const service of store.all('service'))
    if (service.moves !== undefined && service.id !== ownId) anticipate(view, planned, service);
  const fewestTasks = Iterator.from(cluster.nodes())
    .filter(takesNewTasks)
    .reduce((min, { id }) => Math.min(min, planned.usage(id).tasks), Infinity);
  return { view, fewestTasks };
}

function anticipate(view: RebalanceView, planned: Overlay, service: Service): void {
  const { store, cluster, nowMs, newId } = view;
  const requested = new Set(service.moves?.taskIds);
  const placed = replicaTasks(store, service.id).filter(
    (task) => isOnNode(task) && isWanted(task.desiredState),
  );
  const leaving = placed.filter(({ id }) => requested.has(id));
  const replaced = new Set(placed.flatMap(({ id, slot }) => (requested.has(id) ? [] : slot)));
  const next = nextTask(store, service, nowMs, newId);
  const tasks = leaving.filter(({ slot }) => !replaced.has(slot)).map(() => next);
  for (const decision of plan(planned, [{ ...groupOf(store, cluster, [next]), tasks }]))
    if (decision.kind === 'assign') planned.add(decision.nodeId, next);
  for (const task of leaving) planned.remove(task);
}
