// A serving task is not stopped in order to place it elsewhere until its replacement has a reachable node and its image.
// The first copy of its data precedes the stop by the order of a move's phases.
import {
  type Node,
  type Service,
  type Task,
  TaskState,
} from '../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { routesOfTask } from '../../shared/model/http/service-routes.ts';
import {
  canOverlapWithoutRoute,
  hasSeveralWorkers,
  lacksOrder,
} from '../../shared/model/http/update-order.ts';
import { hasComposeLifecycle } from '../../shared/model/service/lifecycle.ts';
import { hasListened } from '../../shared/model/service/readiness.ts';
import { restartPolicyOf } from '../../shared/model/service/restart-policy.ts';
import { startsDatabase } from '../../shared/model/service/server-command.ts';
import { isTrusted } from '../../shared/replication/record.ts';
import { isDown, isDrained, meets, takesNewTasks } from '../model/nodes/node-state.ts';
import { isOutwardOnly, needsInbound } from '../model/nodes/outward-only.ts';
import { placementOf } from '../model/services/placement-labels.ts';
import { waitsOn } from '../model/services/releases.ts';
import { hasLocalVolume } from '../model/volumes/local-volume.ts';
import { setOfTask } from '../model/volumes/locations/volume-set.ts';
import { isStateful } from '../model/volumes/task-data.ts';
import type { ReadView } from '../store/types.ts';
import { CAUSES, type StopCause } from './causes.ts';
import { homeOf } from './home.ts';

/**
 * Reports whether a serving task that has to leave its node keeps running until its replacement is prepared. It does not
 * if no replacement can run elsewhere anyway, because it has no other node, or its volumes stay behind.
 */
export function awaitsReplacement(
  view: ReadView,
  service: Service,
  task: Task,
  cause: StopCause,
): boolean {
  if (cause === 'constraint' || !canBeMoved(view, task)) return false;
  if (cause === 'drain') {
    if (!isStateful(service, task.spec) || CAUSES.drain.isExempt(view, service, task)) return false;
  }
  const isRequired =
    placementOf(service.spec?.labels ?? {})?.volume === 'require' && hasLocalVolume(task.spec);
  if (isRequired || setOfTask(view, service, task) !== undefined) return false;
  return otherNodes(view, service, task).some((node) => !isDrained(node));
}

/**
 * Reports whether a task that Shoal stops in order to place it elsewhere gets a replacement. In a Compose file, `restart: "no"`
 * concerns only the exits of a server. Any other task can be a script, which must not run twice. An open port alone does
 * not identify a server, because a script can listen for a debugger or for its metrics.
 */
export function canBeMoved(view: ReadView, task: Task): boolean {
  if (restartPolicyOf(task).condition !== 'none') return true;
  const { serviceLabels, ports, status } = task;
  const isServer = routesOfTask(task).length > 0 || ports.length > 0 || isBackend(view, task);
  const hasExited = status?.state === TaskState.COMPLETE || status?.state === TaskState.FAILED;
  return hasComposeLifecycle(serviceLabels) && isServer && !hasExited;
}

/** Reports whether a task listens, and is a database or a dependency whose completion no service waits for. */
function isBackend(view: ReadView, task: Task): boolean {
  const { spec, serviceLabels, serviceName } = task;
  if (!hasListened(task)) return false;
  if (spec?.container && startsDatabase(spec.container)) return true;
  const waits = waitsOn(view, serviceLabels[STACK_LABEL] ?? '', serviceName);
  return waits.length > 0 && !waits.includes('completed');
}

/** Reports whether a task's data stays on its drained node, so that no replacement can be prepared while the task runs. */
export function staysWithData(view: ReadView, service: Service, task: Task): boolean {
  const set = setOfTask(view, service, task);
  const home = set && homeOf(view, set);
  return home?.kind === 'node' && home.nodeId === task.nodeId && !home.ignoresDrain;
}

/**
 * Reports whether a task without routes keeps running until its replacement is ready, although its service has no update
 * order. That applies to a task that listens or is one of several workers, unless the old or the new spec has a reason to
 * run only once.
 */
export function isReplacedFirst(
  view: ReadView,
  service: Service,
  task: Task,
  purpose: 'update' | 'move',
): boolean {
  const { spec } = service;
  if (spec === undefined || routesOfTask(task).length > 0) return false;
  if (!hasListened(task) && !hasSeveralWorkers(spec)) return false;
  const next = { spec: spec.task, ports: spec.endpoint?.ports ?? [], serviceLabels: spec.labels };
  const isStateless = (one: typeof next) =>
    canOverlapWithoutRoute(one) && !isStateful(service, one.spec);
  if (!lacksOrder(service, purpose) || !isStateless(task) || !isStateless(next)) return false;
  // A task that no other node can run would only delay the drain until its deadline.
  return purpose === 'update' || hasSuccessorNode(view, service, task);
}

/** Reports whether a replacement has a reachable node, its image and its container, so that it only has to start. */
export function isPrepared(view: ReadView, service: Service, task: Task): boolean {
  const node = view.get('node', task.nodeId);
  if (task.status?.state !== TaskState.READY || node === undefined || isDown(node)) return false;
  return isReachable(view, service, task, node);
}

/**
 * Reports whether another node could take over a task and its cluster volumes. Such a replacement cannot be prepared,
 * because the task holds the volumes until it stops.
 */
export function hasSuccessorNode(view: ReadView, service: Service, task: Task): boolean {
  const records = (task.volumes?.attachments ?? []).flatMap(
    ({ volumeId }) => view.get('volume', volumeId)?.replication ?? [],
  );
  return otherNodes(view, service, task).some(
    (node) =>
      takesNewTasks(node) &&
      isReachable(view, service, task, node) &&
      records.every((record) => record.copies.includes(node.id) && isTrusted(record, node.id)),
  );
}

function otherNodes(view: ReadView, { spec }: Service, { nodeId }: Task): Node[] {
  const constraints = spec?.task?.placement?.constraints ?? [];
  return [...view.all('node')].filter((node) => node.id !== nodeId && meets(constraints, node));
}

function isReachable(view: ReadView, service: Service, task: Task, node: Node): boolean {
  return !isOutwardOnly(node) || !needsInbound(view, service, task);
}
