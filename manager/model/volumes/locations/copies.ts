// Reads the records of copies from the store.
import {
  CopyStart,
  type Node,
  type Service,
  type Task,
  type VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { databaseOf } from '../../../../shared/model/service/database-of.ts';
import {
  awaitsNode,
  boundServices,
  isLeftCopy,
  leftCopiesAmong,
} from '../../../../shared/model/volume/copy-records.ts';
import {
  isAnonymousVolumeName,
  isBindVolumeName,
} from '../../../../shared/model/volume/derived-volumes.ts';
import { isWrittenOn, unwrittenOn } from '../../../../shared/model/volume/unwritten.ts';
import type { ReadView } from '../../../store/types.ts';
import { cachedPerCommit } from './cached.ts';
import { dataSlotOf } from './slot-volumes.ts';

export type LocationView = Pick<
  ReadView,
  'index' | 'get' | 'all' | 'count' | 'byKey' | 'byName' | 'tasksOfNode' | 'tasksOfService'
>;

type View = Pick<LocationView, 'index' | 'get' | 'byKey' | 'byName'>;

/** Returns the current copies of a volume or a host path, sorted by id. */
export const currentCopies = cachedPerCommit(
  (view: View, name: string): readonly VolumeLocation[] =>
    view.byKey('location', 'volume', name).toSorted(byId),
);

/** Returns the current copies of a name by the slots that are bound to them, as `SERVICE/SLOT`. */
const copiesBySlot = cachedPerCommit((view: View, name: string) => {
  const found = new Map<string, VolumeLocation>();
  for (const copy of currentCopies(view, name))
    for (const { service, slot } of copy.bindings) found.set(`${service}/${slot}`, copy);
  return found;
});

/** Returns the copies that a current copy has replaced, in any state. */
export function formerCopies(view: View, { id }: Pick<VolumeLocation, 'id'>): VolumeLocation[] {
  return view.byKey('location', 'current', id).toSorted(byId);
}

/** Returns the copies with data that tasks have left for a current copy, newest first. */
export function leftCopies(view: View, current: Pick<VolumeLocation, 'id'>): VolumeLocation[] {
  return leftCopiesAmong(formerCopies(view, current), current);
}

/** Reports whether no copy that a current one has replaced waits for its node or for an operator's choice. */
export function isSettled(view: View, current: Pick<VolumeLocation, 'id'>): boolean {
  return !formerCopies(view, current).some((one) => awaitsNode(one) || isLeftCopy(one));
}

/** Returns the copy to which a slot is bound. */
export function boundCopy(
  view: View,
  service: Service,
  slot: number,
  name: string,
): VolumeLocation | undefined {
  return copiesBySlot(view, name).get(`${service.spec?.name}/${slot}`);
}

/** Returns the tasks of a service by the slot whose data they use. */
export const tasksBySlot = cachedPerCommit(
  (view: LocationView, serviceId: string): ReadonlyMap<number, readonly Task[]> =>
    Map.groupBy(view.tasksOfService(serviceId), dataSlotOf),
);

/** Returns the existing services that are bound to a copy. */
export function servicesOf(view: View, copy: VolumeLocation): Service[] {
  return boundServices(copy).flatMap((name) => view.byName('service', name) ?? []);
}

/** Reports whether no task has written to a copy, according to the last report of its node. */
export function isUnwritten(view: View, copy: VolumeLocation): boolean {
  const { nodeId, volume, copyId } = copy;
  return (
    unwrittenOn(view.get('node', nodeId), volume, copyId) !== undefined || isUnused(view, copy)
  );
}

/**
 * Reports whether a copy binds only once it is written, and its node has reported neither the start of a task nor data.
 * The node may not have created the volume yet, so that it cannot list the volume as unwritten.
 */
export function isUnused(view: View, copy: VolumeLocation): boolean {
  const { nodeId, volume, start, isArriving } = copy;
  if (start !== CopyStart.REUSE || isArriving) return false;
  const node = view.get('node', nodeId);
  if (node === undefined || !(isBindVolumeName(volume) || isAnonymousVolumeName(volume)))
    return false;
  const held = node.description?.contents?.storage.find(({ name }) => name === volume);
  const isDatabase = ({ spec }: Service) =>
    spec?.task?.container && databaseOf(spec.task.container);
  return (
    !isWrittenOn(node, volume) &&
    held?.content !== 'data' &&
    !servicesOf(view, copy).some(isDatabase)
  );
}

/** Reports whether a node has reported a write to its copy of a shipped bind or of an image's volume. */
export function isWritten(view: View, { nodeId, volume, copyId, start }: VolumeLocation): boolean {
  // A chosen volume gets its id only when a task starts with it.
  return isWrittenOn(
    view.get('node', nodeId),
    volume,
    start === CopyStart.ADOPT ? undefined : copyId,
  );
}

/** Returns the current copies of a name to which a task has written. */
export const writtenCopies = cachedPerCommit(
  (view: View, name: string): readonly VolumeLocation[] =>
    currentCopies(view, name).filter((copy) => isWritten(view, copy)),
);

export function byId(a: Readonly<{ id: string }>, b: Readonly<{ id: string }>): number {
  return a.id < b.id ? -1 : 1;
}

/** Reports whether a node's report of the volumes that tasks have written to has changed. */
export function hasOtherWrites({ description }: Node, previous: Node | undefined): boolean {
  const before = previous?.description;
  const lists = (one: typeof before) => [one?.written, one?.unwritten, one?.fileServers];
  return description !== before && !sameValue(lists(description), lists(before));
}
