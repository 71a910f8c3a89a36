// Finds the node on which a slot uses each of its volumes and host paths, from its tasks.
import { type Service, type Task, TaskState } from '../../../gen/shoal/v1/objects.ts';
import { isHostPath, mountedData } from './mounted-data.ts';

/** What the tasks of one slot show about one name. */
export type SlotUse = Readonly<{
  serviceId: string;
  service: string;
  createdAtMs: number;
  slot: number;
  /** The node of the slot's active task, or else of its last one. Empty if no task has had a node. */
  nodeId: string;
  /** Whether the task on that node is meant to run. */
  isActive: boolean;
  /**
   * - `one`: the task was assigned with the one current copy of its slot.
   * - `per-node`: it was assigned with the copy of its node.
   * - `unrecorded`: it uses the data of its node, or has written to it, and no record was written for that.
   * - `unknown`: the task is gone, or has only read the data.
   */
  kind: 'one' | 'per-node' | 'unrecorded' | 'unknown';
}>;

export function slotUses(
  service: Service,
  slot: number,
  tasks: readonly Task[],
): Map<string, SlotUse> {
  const uses = new Map<string, SlotUse>();
  const { id: serviceId, spec, meta } = service;
  const ofSlot = {
    serviceId,
    service: spec?.name ?? '',
    createdAtMs: meta?.createdAtMs ?? 0,
    slot,
  };
  const mounted = mountedData(service, spec?.task, slot);
  const placed = tasks.filter((task) => task.nodeId !== '' && (isActive(task) || hasStarted(task)));
  for (const task of placed.sort(mostRelevantFirst)) {
    const names = mountedData(service, task.spec, slot);
    const recorded = new Map(task.localVolumes?.uses.map((use) => [use.name, use]));
    for (const name of new Set([...names.keys(), ...recorded.keys()])) {
      // A name with another template is known only from the task.
      const isMounted = mounted.has(name) || isActive(task) || !names.has(name);
      if (uses.has(name) || !isMounted) continue;
      const use = isHostPath(name) ? undefined : recorded.get(name);
      const isUsed = isActive(task) || names.get(name) !== false;
      const kind = use ? (use.isPerNode ? 'per-node' : 'one') : isUsed ? 'unrecorded' : 'unknown';
      uses.set(name, { ...ofSlot, nodeId: task.nodeId, isActive: isActive(task), kind });
    }
  }
  const nodeId = tasks.filter(isActive).sort(mostRelevantFirst)[0]?.volumeNodeId ?? '';
  for (const name of mounted.keys())
    if (!uses.has(name)) uses.set(name, { ...ofSlot, nodeId, isActive: false, kind: 'unknown' });
  return uses;
}

/** Sorts replicas before `pre_start` steps, active tasks before the others, and then the newest first. */
function mostRelevantFirst(a: Task, b: Task): number {
  return (
    Number(Boolean(a.preStart)) - Number(Boolean(b.preStart)) ||
    Number(isActive(b)) - Number(isActive(a)) ||
    (b.sequence ?? 0) - (a.sequence ?? 0) ||
    (b.meta?.createdAtMs ?? 0) - (a.meta?.createdAtMs ?? 0) ||
    (a.id < b.id ? -1 : 1)
  );
}

function isActive({ desiredState, status }: Task): boolean {
  return desiredState <= TaskState.RUNNING && (status?.state ?? 0) < TaskState.COMPLETE;
}

function hasStarted({ status }: Task): boolean {
  const state = status?.state ?? TaskState.NEW;
  if (state === TaskState.SHUTDOWN || state === TaskState.ORPHANED)
    return status?.container !== undefined;
  return state >= TaskState.STARTING && state !== TaskState.REJECTED;
}
