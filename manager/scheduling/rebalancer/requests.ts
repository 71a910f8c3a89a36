// The decisions for requests of the API. They load a view of their own, because any manager can serve them.
import type { Caller } from '../../../shared/access/caller.ts';
import { can } from '../../../shared/access/can.ts';
import type { Clock } from '../../../shared/clock.ts';
import type { Service } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Imbalance } from '../../../shared/gen/shoal/v1/operations.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { TaskScan } from '../../model/loop/task-scan.ts';
import { pauseOf } from '../../model/loop/turns.ts';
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
import { type Goal, reportedGoals, requestedGoals } from './goals.ts';

/** A service that could have an imbalance, and the highest load among the nodes that its tasks could leave. */
type Candidate = Readonly<{ service: Service; name: string; tenths: number; tasks: number }>;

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
  const cluster = new Mirror();
  cluster.load(store, nowMs);
  const { view, fewestTasks } = afterMoves(store, cluster, nowMs, service.id);
  const goals = isPacked(store) ? [] : requestedGoals(fewestTasks);
  return movesFor(view, service, budget, { goals });
}

/**
 * Returns the services of which a requested rebalance would move a task, starting with those on the most loaded nodes.
 * Unless `includesMinor` is set, it omits the imbalances that are too small to report. It yields to the event loop, and
 * uses the load that the nodes had when it began.
 */
export async function imbalancesOf(
  { store, clock }: Readonly<{ store: ReadView; clock: Clock }>,
  caller: Caller,
  includesMinor: boolean,
  signal?: AbortSignal,
): Promise<Imbalance[]> {
  if (store.count('node') < 2) return [];
  const [pause, nowMs] = [pauseOf(clock, signal), clock.now()];
  const [cluster, scan] = [new Mirror(), new TaskScan(store)];
  cluster.loadWithoutTasks(store);
  while (!scan.isDone) {
    await pause();
    cluster.loadTasks(scan.nextSlice(), nowMs);
  }
  const { view, fewestTasks } = afterMoves(store, cluster, nowMs);
  const goals = (includesMinor ? requestedGoals : reportedGoals)(fewestTasks);
  const candidates: Candidate[] = [];
  for (const service of [...store.all('service')]) {
    await pause();
    candidates.push(...candidateOf(view, caller, service, goals));
  }
  candidates.sort((a, b) => b.tenths - a.tenths || b.tasks - a.tasks || (a.name < b.name ? -1 : 1));
  const imbalances: Imbalance[] = [];
  for (const { service, name } of candidates.slice(
    0,
    Math.ceil(MAX_EVALUATIONS / cluster.nodeCount),
  )) {
    await pause();
    const [move] = movesFor(view, service, 1, { goals });
    if (move) imbalances.push({ serviceId: service.id, serviceName: name, reason: move.imbalance });
    if (imbalances.length === MAX_IMBALANCES) break;
  }
  return imbalances;
}

function candidateOf(
  view: RebalanceView,
  caller: Caller,
  service: Service,
  goals: readonly Goal[],
): Candidate[] {
  const { spec } = service;
  if (spec?.mode?.$case !== 'replicated' || isRebalancingOff(spec.labels)) return [];
  if (!can(caller, 'read', { kind: 'service', ...spec })) return [];
  const sources = sourcesOf(view, service, goals);
  if (sources.length === 0 || holdOf(view, service) !== undefined) return [];
  const highest = (values: number[]) => values.reduce((max, value) => Math.max(max, value));
  const tenths = highest(sources.map((one) => fullnessStepOf(one)));
  const tasks = highest(sources.map(({ usage }) => usage.tasks));
  return [{ service, name: spec.name, tenths, tasks }];
}

/** Returns the cluster as it will be after the moves in progress, except those of the service `ownId`. */
function afterMoves(store: ReadView, cluster: Mirror, nowMs: number, ownId = '') {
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
