// Records the anonymous volumes that nodes have named after their slots, because tasks have written to them.

import {
  CopyStart,
  type Mount,
  type Node,
  type Service,
  type Task,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import { normalizedPath } from '../../../shared/model/volume/bind-paths.ts';
import { nameInSlot } from '../../../shared/model/volume/derived-volumes.ts';
import {
  keepingMounts,
  keptMountOf,
  keptMountsOf,
  taskSpecOf,
  withKeptMounts,
} from '../../../shared/model/volume/kept-mounts.ts';
import { volumeKindOf } from '../../../shared/model/volume/service-volumes.ts';
import { nameOf } from '../../model/volumes/locations/bindings.ts';
import { boundCopy, isUnwritten, isWritten } from '../../model/volumes/locations/copies.ts';
import type { CopyDraft } from '../../model/volumes/locations/records.ts';
import { isActive } from '../../model/volumes/locations/volume-set.ts';
import { updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';

/** Limits what the nodes can add to one service. */
const MAX_KEPT_MOUNTS = 32;

/** Returns the ids of the services for which a node reports a volume that is not recorded yet. */
export function servicesWithNewVolumes(view: ReadView, node: Node): string[] {
  return (node.description?.written?.volumes ?? []).flatMap(({ origin }) => {
    const task = origin && view.get('task', origin.taskId);
    return task && unrecordedMounts(view, task).length > 0 ? task.serviceId : [];
  });
}

/**
 * Adds the records of a service's new volumes to `draft`, and returns the writes that give the service and its tasks their
 * mounts. A task's spec has such a mount once its volume is recorded, so each report takes effect only once.
 */
export function recordKeptVolumes(
  view: ReadView,
  draft: CopyDraft,
  service: Service,
  tasks: readonly Task[],
): StoreAction[] {
  if (service.spec?.mode?.$case !== 'replicated') return [];
  let next = service;
  const changed: Task[] = [];
  // If several tasks of a slot have written, the one that still runs keeps its volume.
  for (const task of tasks.toSorted((a, b) => Number(isActive(b)) - Number(isActive(a)))) {
    const mounts = unrecordedMounts(view, task).filter((mount) => {
      const known = next.keptMounts?.mounts ?? [];
      const isKnown = known.some(({ target }) => target === mount.target);
      if (!isKnown && known.length >= MAX_KEPT_MOUNTS) return false;
      if (hasNewerData(view, next, task, mount)) return false;
      if (!known.some((one) => isSameMount(one, mount))) next = keepingMounts(next, [mount]);
      recordCopy(view, draft, service, task, nameInSlot(mount.source, task.slot));
      return true;
    });
    if (mounts.length > 0) changed.push({ ...task, spec: withKeptMounts(task.spec, mounts) });
  }
  if (changed.length === 0) return [];
  const waiting = tasks
    .filter((task) => task.nodeId === '' && isActive(task) && !isPreStart(task))
    .map((task) => ({ ...task, spec: withKeptMounts(task.spec, keptMountsOf(next)) }));
  return [
    ...(next === service ? [] : [updateAction('service', next)]),
    ...[...changed, ...waiting].map((task) => updateAction('task', task)),
  ];
}

/** Returns the mounts for the volumes that a task's node reports for it. A node cannot choose their names, or speak for another node's task. */
function unrecordedMounts(view: ReadView, task: Task): Mount[] {
  if (task.slot === 0 || isPreStart(task)) return [];
  const reported = view.get('node', task.nodeId)?.description?.written?.volumes ?? [];
  return reported.flatMap(({ name, origin }) => {
    if (origin?.taskId !== task.id) return [];
    const { target, isOfImage } = origin;
    if (target === '/' || target !== normalizedPath(target) || target.includes('{{')) return [];
    const own = mountAt(task, target);
    if (isOfImage ? own !== undefined : own?.type !== 'volume' || own.source !== '') return [];
    const mount = keptMountOf(task, target, isOfImage);
    return name === nameInSlot(mount.source, task.slot) ? mount : [];
  });
}

/** Reports whether a slot has since written to another volume at the path, which a late report must not hide. */
function hasNewerData(view: ReadView, service: Service, task: Task, mount: Mount): boolean {
  const source = mountAt({ spec: taskSpecOf(service) }, mount.target)?.source;
  if (!source || source === mount.source || isActive(task)) return false;
  const copy = boundCopy(view, service, task.slot, nameInSlot(source, task.slot));
  return copy !== undefined && isWritten(view, copy);
}

/** Makes a task's volume the copy of its slot. If the slot has data on another node, the task's volume is left behind. */
function recordCopy(
  view: ReadView,
  draft: CopyDraft,
  service: Service,
  task: Task,
  name: string,
): void {
  const place = { nodeId: task.nodeId, copyId: task.id, start: CopyStart.ADOPT };
  const [current] = draft.current(name);
  if (current === undefined)
    draft.bind(draft.create(name, place), { service: nameOf(service), slot: task.slot });
  else if (current.nodeId === task.nodeId) return;
  else if (isUnwritten(view, current)) draft.relocate(current, place, 'leave');
  else draft.merge(draft.create(name, place), current, 'leave');
}

function mountAt({ spec }: Pick<Task, 'spec'>, path: string): Mount | undefined {
  return spec?.container?.mounts.find(({ target }) => normalizedPath(target) === path);
}

function isSameMount(a: Mount, b: Mount): boolean {
  return a.source === b.source && volumeKindOf(a) === volumeKindOf(b);
}
