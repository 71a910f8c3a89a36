import { type Service, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { conditionOf } from '../../../shared/model/replica/task.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { clusterMounts } from '../../../shared/model/volume/cluster-mounts.ts';
import { taskSpecOf } from '../../../shared/model/volume/kept-mounts.ts';
import { isLastCopy, itemText } from '../../../shared/volumes/inventory.ts';
import { isDown, takesNewTasks } from '../../model/nodes/node-state.ts';
import { placementOf } from '../../model/services/placement-labels.ts';
import { isRebalancingOff, type RebalancePolicy } from '../../model/services/rebalance-labels.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import { StoredTask } from '../../model/services/replicas.ts';
import { isSingleNode } from '../../model/volumes/claims.ts';
import { hasLocalVolume } from '../../model/volumes/local-volume.ts';
import { tyingCopies } from '../../model/volumes/locations/volume-set.ts';
import { hasDataBind, hasWrittenData } from '../../model/volumes/task-data.ts';
import { volumesOfSource } from '../../model/volumes/volumes.ts';
import { taskInventory } from '../../safety/inventory.ts';
import type { ReadView } from '../../store/types.ts';
import { nextTask } from '../orchestrator/next-task.ts';
import { hasFollowers } from '../scheduler/affinity.ts';
import type { ClusterView } from '../scheduler/cluster-view.ts';
import type { NodeInfo } from '../scheduler/filter.ts';
import { groupOf } from '../scheduler/group.ts';
import type { Mirror } from '../scheduler/mirror.ts';
import { expectedSizeOf } from '../scheduler/sizes.ts';
import { chooseMoves, type Move } from './choose.ts';
import { type Goal, relief } from './goals.ts';

/** The period to which the limit on automatic task moves applies. */
const HOUR_MS = 3_600_000;
/** Maximum node evaluations (moves × nodes) per round. Remaining tasks move in a later round. */
const MAX_EVALUATIONS = 200_000;
/** By default, few tasks move at once, so that each moves soon after its node has inspected it. */
const MAX_DEFAULT_MOVES = 3;

export type RebalanceView = Readonly<{
  store: ReadView;
  cluster: Mirror;
  /** The nodes' usage after the moves in progress. By default, it is the present one. */
  planned?: ClusterView;
  nowMs: number;
  newId: () => string;
}>;

export type RebalanceDecision =
  | Readonly<{ kind: 'held'; reason: string; untilMs?: number }>
  /** An empty list means that the service is as balanced as node capacity allows. */
  | Readonly<{ kind: 'moves'; moves: readonly Move[] }>;

/** Reports whether the replicas have written to none of their volumes, and no record ties one of them to its node. */
function hasOnlyShippedFiles(store: ReadView, service: Service): boolean {
  const placed = replicaTasks(store, service.id).filter(
    ({ desiredState, nodeId }) => isWanted(desiredState) && nodeId !== '',
  );
  const isFree = (task: Task) =>
    tyingCopies(store, task).length === 0 &&
    !hasWrittenData(service, task, store.get('node', task.nodeId));
  return placed.length > 0 && placed.every(isFree);
}

/** Returns why the service's tasks cannot be moved even on request, or undefined if they can. */
export function immovableReason(store: ReadView, service: Service): string | undefined {
  const { spec } = service;
  if (spec?.mode?.$case !== 'replicated') return 'only tasks of replicated services can be moved';
  if (hasDataBind(spec.task)) {
    return 'tasks have a writable bind, whose files would stay behind: make the bind read-only';
  }
  const rules = placementOf(spec.labels);
  if (
    rules?.volume !== 'ignore' &&
    hasLocalVolume(taskSpecOf(service)) &&
    !hasOnlyShippedFiles(store, service)
  ) {
    return 'tasks are pinned to their local volumes: set the label shoal.place-volume to ignore to move tasks without their data';
  }
  if (rules?.group)
    return 'tasks run on the node of their placement group: drain the node to move them';
  if (
    clusterMounts(spec.task).some(({ source }) => volumesOfSource(store, source).some(isSingleNode))
  ) {
    return 'tasks use a cluster volume that only one node can attach: drain the node to move them';
  }
  if (rules?.order === 'pack') {
    return 'the label shoal.place-order packs tasks onto as few nodes as possible: set the label to spread';
  }
  if (spec.task?.restart?.condition === 'none') {
    return 'tasks are not restarted (--restart-condition none)';
  }
  return undefined;
}

type Search = Readonly<{
  goals?: readonly Goal[];
  /** Selects the tasks that must not move. */
  stays?: ((task: Task) => boolean) | undefined;
  /** The nodes that must not receive a task. By default, those are the nodes on which the service fails. */
  avoided?: ReadonlySet<string>;
}>;

/** Returns the moves that would balance a service, given its placement rules. */
export function movesFor(
  view: RebalanceView,
  service: Service,
  budget: number,
  { goals = [], stays, avoided = failingNodes(view, service) }: Search = {},
): Move[] {
  const { store, cluster, planned = cluster, nowMs, newId } = view;
  const tasks = movableTasks(view, service).filter((task) => !stays?.(task));
  if (tasks.length === 0) return [];
  return chooseMoves(planned, groupOf(store, cluster, [nextTask(store, service, nowMs, newId)]), {
    tasks,
    budget,
    avoids: ({ id }) => avoided.has(id),
    goals: goals.length > 0 && isFollowed(view, service) ? [] : goals,
  });
}

/** Returns the nodes on which replicas run together, or from which a goal could move one. It visits no other node. */
export function sourcesOf(
  view: RebalanceView,
  service: Service,
  goals: readonly Goal[],
): NodeInfo[] {
  const { cluster, planned = cluster } = view;
  return movableTasks(view, service).flatMap((task) => {
    const [node, usage] = [cluster.node(task.nodeId), planned.usage(task.nodeId)];
    if (node === undefined) return [];
    const bytes = expectedSizeOf(task, usage.sizes);
    const isShared = (usage.tasksOfService.get(service.id) ?? 0) > 1;
    return isShared || goals.some((goal) => goal.isSource({ node, usage }, bytes))
      ? { node, usage }
      : [];
  });
}

/** Omits paused nodes, which are left alone, and drained nodes, which the orchestrator empties. */
function movableTasks({ store, cluster }: RebalanceView, service: Service): Task[] {
  return runningTasks(store, service).filter(({ nodeId }) => {
    const node = cluster.node(nodeId);
    return node !== undefined && takesNewTasks(node);
  });
}

/** Reports whether the tasks of another service run near those of this one, or in their network namespace. */
function isFollowed({ store, cluster }: RebalanceView, { id, spec }: Service): boolean {
  return (
    hasFollowers(store, cluster, id) ||
    store.countByKey('service', 'networkOf', spec?.name ?? '') > 0
  );
}

export function isPacked(store: ReadView): boolean {
  return store.cluster()?.spec?.hostPool?.pack === true;
}

/** Returns why no task of the service moves now unless the service is named, or undefined if its tasks can move. */
export function holdOf({ store }: RebalanceView, service: Service): string | undefined {
  const fixed = immovableReason(store, service);
  if (fixed !== undefined) return fixed;
  if (isRebalancingOff(service.spec?.labels ?? {}))
    return 'the label shoal.rebalance-after is never';
  if (isPacked(store)) return 'node autoscaling packs tasks onto as few nodes as possible';
  const state = service.updateStatus?.state ?? '';
  if (state !== '' && !state.endsWith('completed'))
    return `the service update has not completed (${state})`;
  if (service.moves !== undefined) return 'tasks are already being moved';
  const running = runningTasks(store, service).length;
  const wanted = replicasOf(service.spec) ?? 0;
  return running < wanted ? `${wanted - running} of ${wanted} tasks are not running` : undefined;
}

function defaultHoldOf(view: RebalanceView, service: Service): string | undefined {
  if (view.store.cluster()?.maintenance?.plan?.state === 'running')
    return 'nodes are being rebooted or upgraded';
  if (isFollowed(view, service)) return 'another service has to run near its tasks';
  const isUnready = runningTasks(view.store, service).some(({ status }) => !status?.healthy);
  return isUnready ? 'not all tasks are ready' : undefined;
}

/** Without the default's checks, no node inspects a task before its move, which would delete its anonymous volumes. */
function dataHoldOf({ store }: RebalanceView, service: Service): string | undefined {
  for (const task of runningTasks(store, service)) {
    const last = taskInventory(store, task).find(isLastCopy);
    if (last?.kind === 'anonymous')
      return `a move would delete the only copy of ${itemText(last)}: set the label shoal.place-volume to ignore if it is a cache`;
  }
  return undefined;
}

type Options = Pick<Search, 'stays'> &
  Readonly<{
    /** Selects the nearly full nodes to relieve. By default, tasks move only for the spread of their service. */
    relieves?: (nodeId: string) => boolean;
  }>;

/** Decides what automatic rebalancing would do now, assuming that the quiet period has passed. */
export function decideRebalance(
  view: RebalanceView,
  service: Service,
  policy: RebalancePolicy,
  { stays, relieves }: Options = {},
): RebalanceDecision {
  const { nowMs, cluster } = view;
  const goals = relieves && service.automaticRebalancing ? [relief(relieves)] : [];
  if (policy.isDefault && sourcesOf(view, service, goals).length === 0)
    return { kind: 'moves', moves: [] };
  const hold =
    holdOf(view, service) ?? (policy.isDefault ? defaultHoldOf : dataHoldOf)(view, service);
  if (hold) return { kind: 'held', reason: hold };
  const left = policy.budget - movedTasks(service, nowMs);
  if (left <= 0) {
    const untilMs = Math.min(...recent(service, nowMs).map(({ atMs }) => atMs)) + HOUR_MS;
    const reason = `the budget of ${policy.budget} moves per hour is used up until ${timeText(untilMs)}`;
    return { kind: 'held', reason, untilMs };
  }
  const lastMoveAtMs = Math.max(...recent(service, nowMs).map(({ atMs }) => atMs));
  // A replacement that keeps failing tries several nodes, and the task history retains only the last of them.
  const [failedOn] = Number.isFinite(lastMoveAtMs) ? failingNodes(view, service, lastMoveAtMs) : [];
  if (failedOn !== undefined) return failureHold(view, failedOn);
  const maxMoves = Math.max(1, Math.floor(MAX_EVALUATIONS / Math.max(1, cluster.nodeCount)));
  const avoided = failingNodes(view, service);
  const budget = Math.min(left, maxMoves, policy.isDefault ? MAX_DEFAULT_MOVES : left);
  const moves = movesFor(view, service, budget, { goals, stays, avoided });
  const [blockedMove] =
    moves.length === 0 && avoided.size > 0
      ? movesFor(view, service, 1, { goals, stays, avoided: new Set() })
      : [];
  return blockedMove ? failureHold(view, blockedMove.toNodeId) : { kind: 'moves', moves };
}

function failureHold({ cluster }: RebalanceView, nodeId: string): RebalanceDecision {
  const name = cluster.node(nodeId)?.description?.hostname ?? nodeId;
  return { kind: 'held', reason: `tasks of the service failed on ${name} within the last hour` };
}

/** Returns the service with the task moves added to it, and counted against its hourly limit of moves. */
export function withMoves(
  service: Service,
  moves: readonly Move[],
  nowMs: number,
  untilMs: number,
): Service {
  return {
    ...service,
    moves: {
      taskIds: moves.map(({ task }) => task.id),
      untilMs,
      reasons: Object.fromEntries(moves.map(({ task, reason }) => [task.id, reason])),
    },
    rebalanced: [...recent(service, nowMs), { atMs: nowMs, tasks: moves.length }],
  };
}

/** Returns the moves of the last hour. Moves dated far ahead are dropped, so a wrong clock cannot use up the budget. */
function recent({ rebalanced }: Service, nowMs: number): Service['rebalanced'] {
  return rebalanced.filter(({ atMs }) => Math.abs(nowMs - atMs) < HOUR_MS);
}

function movedTasks(service: Service, nowMs: number): number {
  return recent(service, nowMs).reduce((total, { tasks }) => total + tasks, 0);
}

/** Returns the running tasks, excluding those that `shoal.partition` keeps assigned to a down node. */
function runningTasks(store: ReadView, { id }: Service): Task[] {
  return replicaTasks(store, id).filter((task) => {
    const node = store.get('node', task.nodeId);
    if (node === undefined || isDown(node)) return false;
    return task.status?.state === TaskState.RUNNING && isWanted(task.desiredState);
  });
}

/**
 * Returns the nodes on which the same slot failed twice in the last hour with the current spec. One failure is not
 * enough, because a power loss leaves one failed task in each slot of a node. Tasks that were created before `sinceMs`
 * do not count.
 */
function failingNodes(
  { store, nowMs }: RebalanceView,
  { id, specVersion }: Service,
  sinceMs = 0,
): Set<string> {
  const failed = new Set<string>();
  const failing = new Set<string>();
  for (const task of replicaTasks(store, id)) {
    const { nodeId, slot, meta, specVersion: version } = task;
    if (conditionOf(new StoredTask(store, task)) !== 'failed' || version !== specVersion) continue;
    if (Math.abs(nowMs - (meta?.updatedAtMs ?? 0)) >= HOUR_MS) continue;
    if ((meta?.createdAtMs ?? 0) < sinceMs) continue;
    const key = `${nodeId}/${slot}`;
    if (failed.has(key)) failing.add(nodeId);
    failed.add(key);
  }
  return failing;
}

function timeText(atMs: number): string {
  return `${new Date(atMs).toISOString().slice(11, 16)} UTC`;
}
