import { type Service, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { conditionOf } from '../../../shared/model/replica/task.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { clusterMounts } from '../../../shared/model/volume/cluster-mounts.ts';
import { isDown, takesNewTasks } from '../../model/nodes/node-state.ts';
import { placementOf } from '../../model/services/placement-labels.ts';
import type { RebalancePolicy } from '../../model/services/rebalance-labels.ts';
import { replicaTasks } from '../../model/services/replica-tasks.ts';
import { StoredTask } from '../../model/services/replicas.ts';
import { isSingleNode } from '../../model/volumes/claims.ts';
import { hasLocalVolume } from '../../model/volumes/local-volume.ts';
import { hasDataBind, hasWrittenData } from '../../model/volumes/task-data.ts';
import { volumesOfSource } from '../../model/volumes/volumes.ts';
import type { ReadView } from '../../store/types.ts';
import { nextTask } from '../orchestrator/next-task.ts';
import { groupOf } from '../scheduler/group.ts';
import type { Mirror } from '../scheduler/mirror.ts';
import { chooseMoves, type Move } from './choose.ts';

/** The period to which the limit on automatic task moves applies. */
const HOUR_MS = 3_600_000;
/** Maximum node evaluations (moves × nodes) per round. Remaining tasks move in a later round. */
const MAX_EVALUATIONS = 200_000;

export type RebalanceView = Readonly<{
  store: ReadView;
  cluster: Mirror;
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
    task.localVolumes === undefined &&
    !hasWrittenData(service, task, store.get('node', task.nodeId));
  return placed.length > 0 && placed.every(isFree);
}

/** Returns why the service's tasks cannot be moved even on request, or undefined if they can. */
export function immovableReason(store: ReadView, service: Service): string | undefined {
  const { spec } = service;
  if (spec?.mode?.$case !== 'replicated') return 'only tasks of replicated services can be moved';
  if (hasDataBind(spec.task)) {
    return 'tasks have a writable bind, whose files would stay behind: make the bind read-only, or drain the node to move tasks without their data';
  }
  const rules = placementOf(spec.labels);
  if (
    (rules?.volume ?? 'prefer') !== 'ignore' &&
    hasLocalVolume(spec.task) &&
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

/** Returns the moves that would balance a service, given its placement rules. */
export function movesFor(
  view: RebalanceView,
  service: Service,
  budget: number,
  avoided: ReadonlySet<string> = failingNodes(view, service),
): Move[] {
  const { store, cluster, nowMs, newId } = view;
  // Skip paused nodes, which are left alone, and drained nodes, which the orchestrator empties.
  const tasks = runningTasks(store, service).filter(({ nodeId }) => {
    const node = cluster.node(nodeId);
    return node !== undefined && takesNewTasks(node);
  });
  return chooseMoves(cluster, groupOf(store, cluster, [nextTask(store, service, nowMs, newId)]), {
    tasks,
    budget,
    avoids: ({ id }) => avoided.has(id),
  });
}

/** Decides what automatic rebalancing would do now, assuming that the quiet period has passed. */
export function decideRebalance(
  view: RebalanceView,
  service: Service,
  policy: RebalancePolicy,
): RebalanceDecision {
  const { store, nowMs, cluster } = view;
  const fixed = immovableReason(store, service);
  if (fixed !== undefined) return { kind: 'held', reason: fixed };
  if (store.cluster()?.spec?.hostPool?.pack === true) {
    return { kind: 'held', reason: 'node autoscaling packs tasks onto as few nodes as possible' };
  }
  const state = service.updateStatus?.state ?? '';
  if (state !== '' && !state.endsWith('completed')) {
    return { kind: 'held', reason: `the service update has not completed (${state})` };
  }
  if (service.moves !== undefined) return { kind: 'held', reason: 'tasks are already being moved' };
  const running = runningTasks(store, service).length;
  const wanted = replicasOf(service.spec) ?? 0;
  if (running < wanted) {
    return { kind: 'held', reason: `${wanted - running} of ${wanted} tasks are not running` };
  }
  const left = policy.budget - movedTasks(service, nowMs);
  if (left <= 0) {
    const untilMs = Math.min(...recent(service, nowMs).map(({ atMs }) => atMs)) + HOUR_MS;
    const reason = `the budget of ${policy.budget} moves per hour is used up until ${timeText(untilMs)}`;
    return { kind: 'held', reason, untilMs };
  }
  const maxMoves = Math.max(1, Math.floor(MAX_EVALUATIONS / Math.max(1, cluster.nodeCount)));
  const avoided = failingNodes(view, service);
  const moves = movesFor(view, service, Math.min(left, maxMoves), avoided);
  const [blockedMove] =
    moves.length === 0 && avoided.size > 0 ? movesFor(view, service, 1, new Set()) : [];
  if (blockedMove === undefined) return { kind: 'moves', moves };
  const name = cluster.node(blockedMove.toNodeId)?.description?.hostname ?? blockedMove.toNodeId;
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
 * enough, because a power loss leaves one failed task in each slot of a node.
 */
function failingNodes({ store, nowMs }: RebalanceView, { id, specVersion }: Service): Set<string> {
  const failed = new Set<string>();
  const failing = new Set<string>();
  for (const task of replicaTasks(store, id)) {
    const { nodeId, slot, meta, specVersion: version } = task;
    if (conditionOf(new StoredTask(store, task)) !== 'failed' || version !== specVersion) continue;
    if (Math.abs(nowMs - (meta?.updatedAtMs ?? 0)) >= HOUR_MS) continue;
    const key = `${nodeId}/${slot}`;
    if (failed.has(key)) failing.add(nodeId);
    failed.add(key);
  }
  return failing;
}

function timeText(atMs: number): string {
  return `${new Date(atMs).toISOString().slice(11, 16)} UTC`;
}
