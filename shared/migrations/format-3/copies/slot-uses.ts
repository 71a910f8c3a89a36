// Finds the node on which a slot uses each of its volumes and host paths, from its tasks.
import {
  CopyStart,
  type LocalVolumeUse,
  type Service,
  type Task,
  TaskState,
} from '../../../gen/shoal/v1/objects.ts';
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
  /** Whether that task has started, or has received a copy with which an earlier one had. */
  hasData: boolean;
  /** The id of the copy that the task has received, if any. */
  copyId?: string | undefined;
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
  for (const task of tasks.filter(({ nodeId }) => nodeId !== '').sort(mostRelevantFirst)) {
    const names = mountedData(service, task.spec, slot);
    const recorded = new Map(task.localVolumes?.uses.map((use) => [use.name, use]));
    for (const name of new Set([...names.keys(), ...recorded.keys()])) {
      const use = recorded.get(name);
      // Rejected tasks can displace the last one that has started from the history.
      const hasData = hasStarted(task) || (isHostPath(name) && use?.start === CopyStart.KEEP);
      // A name with another template is known only from the task.
      const isMounted = mounted.has(name) || !names.has(name);
      if (uses.has(name) || !(isActive(task) || (hasData && isMounted))) continue;
      const state = { nodeId: task.nodeId, isActive: isActive(task), hasData, copyId: use?.copyId };
      const isUsed = isActive(task) || names.get(name) !== false;
      uses.set(name, { ...ofSlot, ...state, kind: kindOf(use, isUsed) });
    }
  }
  const nodeId = tasks.filter(isActive).sort(mostRelevantFirst)[0]?.volumeNodeId ?? '';
  const unknown = { ...ofSlot, nodeId, isActive: false, hasData: false, kind: 'unknown' } as const;
  for (const name of mounted.keys()) if (!uses.has(name)) uses.set(name, unknown);
  return uses;
}

function kindOf(use: LocalVolumeUse | undefined, isUsed: boolean): SlotUse['kind'] {
  if (use === undefined || isHostPath(use.name)) return isUsed ? 'unrecorded' : 'unknown';
  return use.isPerNode ? 'per-node' : 'one';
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
