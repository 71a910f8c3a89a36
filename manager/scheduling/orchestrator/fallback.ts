// Keeps a task on a down node if no other node can take over its data. The node may only be disconnected, and stopping
// the task would restart it when the node returns. A pending fallback task shows what the slot waits for.
import { adjustDeadline } from '../../../shared/clock-steps.ts';
import { type Service, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { awaitsRestart } from '../../../shared/model/service/restart-policy.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import { hasStarted, setOfTask } from '../../model/volumes/locations/volume-set.ts';
import { isReplicatedService } from '../../model/volumes/reboot.ts';
import { lossReason } from '../../safety/home.ts';
import { isDirty, nodeOf, type ServiceContext } from './context.ts';
import { type Entry, observed, type ServiceDraft, type Slot } from './draft.ts';
import { isExclusive } from './partition.ts';
import { localTie } from './volumes.ts';

/** Time that a node has after its return to report the tasks that exited while it was down. */
const REPORT_MS = 10_000;

/** Returns a slot's fallback task and the task that it may replace, as long as both are meant to run. */
export function fallbackOf({ wanted }: Slot): { fallback: Entry; kept: Entry } | undefined {
  for (const fallback of wanted) {
    const kept = wanted.find(({ task }) => task.id === fallback.task.fallbackFor);
    if (kept !== undefined) return { fallback, kept };
  }
  return undefined;
}

/** Reports whether a task on a down node is kept, because its replacement could start only on that node. */
export function isKept(
  service: Service,
  slot: Slot,
  entry: Entry,
  { cluster }: ServiceContext,
): boolean {
  const { task } = entry;
  const { locations: view } = cluster;
  if (view === undefined || !isReplicatedService(service) || isExclusive(task)) return false;
  if (!hasStarted(task)) return false;
  if (slot.wanted.length > 1 && fallbackOf(slot)?.kept !== entry) return false;
  const set = setOfTask(view, service, task);
  if (set === undefined || lossReason(view, set) === undefined) return false;
  return localTie(cluster, service, task)?.kind !== 'leave';
}

/** Returns the new tasks that cannot start because a node of the service, or of its data, is down or was removed. */
export function awaitingLostNodes(
  service: Service,
  slots: readonly Slot[],
  context: ServiceContext,
): Set<Task> {
  const { locations: view } = context.cluster;
  const isOnLostNode = (task: Task) => task.nodeId !== '' && isDown(nodeOf(context, task));
  const waiting = slots
    .flatMap(({ wanted }) => wanted)
    .filter((entry) => observed(entry) < TaskState.RUNNING || awaitsRestart(entry.task))
    .filter(({ task }) => !isDirty(context, task))
    .map(({ task }) => task);
  const tied = waiting.filter((task) => {
    if (task.nodeId !== '') return isOnLostNode(task);
    const set = view && setOfTask(view, service, task);
    return view && set && lossReason(view, set) !== undefined;
  });
  // A task without a recorded volume takes the first place that becomes free, so the missing replica changes its slot.
  const lost = slots.filter(({ entries }) => entries.some(({ task }) => isOnLostNode(task))).length;
  const unplaced = waiting.filter(
    (task) => task.nodeId === '' && task.status?.err && !tied.includes(task),
  );
  return new Set([...tied, ...unplaced.slice(0, Math.max(0, lost - tied.length))]);
}

/** Removes a slot's fallback task once the node has returned and has not reported an exit of the kept task. */
export function removeFallback(draft: ServiceDraft, slot: Slot, context: ServiceContext): void {
  const pair = fallbackOf(slot);
  const node = pair && nodeOf(context, pair.kept.task);
  if (pair === undefined || node === undefined || isDown(node)) return;
  const returnedAtMs = node.meta?.updatedAtMs ?? 0;
  const dueMs = adjustDeadline(context.cluster.adjust, returnedAtMs + REPORT_MS, returnedAtMs);
  if (dueMs > context.nowMs) draft.wakeAt(dueMs);
  else draft.stop([pair.fallback], 'fallback', TaskState.REMOVE);
}
