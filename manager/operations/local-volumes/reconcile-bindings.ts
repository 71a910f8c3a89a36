// Changes the bindings of a service that no assignment changes.

import {
  CopyStart,
  type Service,
  type Task,
  TaskState,
  type VolumeLocation,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { isHostPath } from '../../../shared/model/volume/bind-paths.ts';
import { hasCacheVolumes } from '../../../shared/model/volume/classify.ts';
import { isBindVolumeName } from '../../../shared/model/volume/derived-volumes.ts';
import { isOnFileServer } from '../../../shared/model/volume/file-servers.ts';
import { taskSpecOf } from '../../../shared/model/volume/kept-mounts.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import { bindOn, rebind } from '../../model/volumes/locations/assignment.ts';
import { copyOf, isLoose, nameOf, usersOf } from '../../model/volumes/locations/bindings.ts';
import {
  boundCopy,
  isUnwritten,
  isWritten,
  servicesOf,
  writtenCopies,
} from '../../model/volumes/locations/copies.ts';
import type { CopyDraft } from '../../model/volumes/locations/records.ts';
import {
  dataSlotOf,
  slotCount,
  slotData,
  wantsOneCopy,
} from '../../model/volumes/locations/slot-volumes.ts';
import { isActive } from '../../model/volumes/locations/volume-set.ts';
import { canStayApart } from '../../safety/home.ts';
import type { ReadView } from '../../store/types.ts';

/** Binds the running and waiting tasks of a service, and frees the copies of removed slots. `tasks` are all of its tasks. */
export function reconcileBindings(
  view: ReadView,
  draft: CopyDraft,
  service: Service,
  tasks: readonly Task[],
): void {
  // The tasks can start anywhere, so a binding would later lead them away from what they have written since.
  if (hasCacheVolumes(service.spec?.labels)) {
    for (const copy of view.byKey('location', 'service', nameOf(service)))
      draft.unbind(copy, [nameOf(service)]);
    return;
  }
  const slots = Map.groupBy(tasks, dataSlotOf);
  for (const [slot, ofSlot] of slots)
    reconcileSlot(view, draft, service, slot, ofSlot.filter(isActive));
  // After a scale to zero, the binding of a removed slot leads a new one to its data.
  const isUndecided = (task: Task) => isActive(task) && task.nodeId === '' && !task.status?.err;
  if (
    slots.size >= (slotCount(service.spec) || Number.POSITIVE_INFINITY) &&
    !tasks.some(isUndecided)
  ) {
    inheritWrittenBinds(view, draft, service);
    freeRemovedSlots(view, draft, service, new Set(slots.keys()));
  }
}

/** Gives a renamed service the written copies of its binds that none of its slots has taken, so that they are reported as left. */
function inheritWrittenBinds(view: ReadView, draft: CopyDraft, service: Service): void {
  for (const { name } of slotData(service, taskSpecOf(service), 1)) {
    if (!isBindVolumeName(name) || !wantsOneCopy(service)) continue;
    for (const copy of writtenCopies(view, name))
      if (servicesOf(view, copy).length === 0 && draft.get(copy.id))
        draft.bind(copy, { service: nameOf(service), slot: 0 });
  }
}

function reconcileSlot(
  view: ReadView,
  draft: CopyDraft,
  service: Service,
  slot: number,
  active: readonly Task[],
): void {
  for (const task of active) {
    const { nodeId, status } = task;
    const node = view.get('node', nodeId);
    const isAssigned = (status?.state ?? TaskState.NEW) >= TaskState.ASSIGNED;
    if (isAssigned ? isDown(node) : !status?.err) continue;
    for (const data of slotData(service, task.spec, slot)) {
      const use = { service, slot, data };
      const [own, wanted] = [
        boundCopy(view, service, slot, data.name),
        copyOf(view, service, slot, data),
      ];
      const isSettled = active.every((other) => other.nodeId === nodeId || isPreStart(other));
      const isApart =
        own &&
        own.nodeId !== nodeId &&
        isSettled &&
        !isPreStart(task) &&
        canStayApart(view, service, data, own);
      if (isAssigned && (own === undefined || (isApart && wanted === own))) {
        // The task was assigned while the service had no records, or the replacement that took its binding has failed.
        const isRemote = isHostPath(data.name) && isOnFileServer(node, data.name);
        if (!isRemote)
          bindOn(view, draft, use, { nodeId, copyId: task.id, start: CopyStart.ADOPT });
      } else if (wanted !== undefined && wanted !== own && draft.get(wanted.id)) {
        // A move needs the binding of a task that waits for it, and a task that joins another copy stops for that binding.
        // The scheduler can pass over a loose copy at the same time, which would give the slot a second binding.
        // A task never stops for a loose host path, so it keeps the one that it writes to.
        const canJoin = isAssigned && !isHostPath(data.name);
        if (canJoin || !isLoose(view, wanted)) rebind(view, draft, use, wanted);
      }
    }
  }
}

/** Frees the copies of the slots that a scale-down has removed, so that any later slot can get them. Data to which no slot returns is left behind. */
function freeRemovedSlots(
  view: ReadView,
  draft: CopyDraft,
  service: Service,
  slots: ReadonlySet<number>,
): void {
  const name = nameOf(service);
  for (const { id } of view.byKey('location', 'service', name)) {
    const copy = draft.get(id);
    if (copy === undefined) continue;
    const isShared = (slot: number) =>
      slotData(service, taskSpecOf(service), slot).some(
        (one) => one.name === copy.volume && !one.isOfSlot,
      );
    const kept = copy.bindings.filter(
      (one) => one.service !== name || one.slot === 0 || slots.has(one.slot) || !isShared(one.slot),
    );
    const isFreed = kept.length < copy.bindings.length;
    if (isFreed) draft.bind(draft.update(copy, { bindings: kept }), { service: name, slot: 0 });
    // A node can report the write to a bind after the slot is gone.
    const canHaveData = isFreed
      ? !isUnwritten(view, copy)
      : isBindVolumeName(copy.volume) && isWritten(view, copy);
    if (canHaveData) leaveIfUnused(view, draft, service, draft.get(id) ?? copy, slots);
  }
}

/**
 * Leaves a copy that no slot uses, unless a service has chosen separate copies. Added replicas join the copy that is in use, so
 * the data would stay hidden without the problem `data-left-behind`.
 */
function leaveIfUnused(
  view: ReadView,
  draft: CopyDraft,
  service: Service,
  copy: VolumeLocation,
  slots: ReadonlySet<number>,
): void {
  const { volume, nodeId, bindings, move, isArriving, start } = copy;
  if (bindings.some((one) => one.slot > 0 && view.byName('service', one.service))) return;
  // The operator has restored or chosen a copy with `ADOPT`.
  if (nodeId === '' || move || isArriving || start === CopyStart.ADOPT) return;
  if (isHostPath(volume) && isLoose(view, copy)) return;
  const users = usersOf(view, copy);
  const data = users.find((one) => one.service.id === service.id)?.data;
  if (data === undefined || data.isOfSlot) return;
  if (users.some((one) => !wantsOneCopy(one.service) || one.data.isScratch)) return;
  if (data.sharing === 'separate') return;
  const used = [...slots].sort((a, b) => a - b).map((slot) => copyOf(view, service, slot, data));
  const next = used[0] && draft.get(used[0].id);
  if (next?.nodeId && used.every((one) => one?.id !== copy.id))
    draft.merge(draft.update(copy, { bindings: [] }), next, 'leave');
}
