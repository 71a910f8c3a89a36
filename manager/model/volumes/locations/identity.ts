// The identity of data. Its record outlives changes of the data's name, node, driver and number of replicas.
import {
  CopyStart,
  type DataIdentity,
  type Service,
  type Task,
  VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { isPreStart } from '../../../../shared/model/service/pre-start.ts';
import { expandedName } from '../../../../shared/model/volume/expanded-name.ts';
import { volumeKindOf } from '../../../../shared/model/volume/service-volumes.ts';
import { plainSources } from './slot-volumes.ts';
import { type LocationView, type Member, nameOf } from './volume-set.ts';

const MAX_HOLDERS = 200;

const idOf = (name: string) => `data:${name}`;

/** Returns the identity of the data whose current copy is a volume or a host path. */
export function identityOf(view: LocationView, name: string): DataIdentity | undefined {
  return view.get('location', idOf(name))?.identity;
}

/** Returns the identities that have retired copies. */
export function transferredData(view: LocationView): DataIdentity[] {
  return view.byKey('location', 'state', 'transferred').flatMap(({ identity }) => identity ?? []);
}

/** Returns the record that stores an identity. */
export function identityRecord(view: LocationView, identity: DataIdentity): VolumeLocation {
  const id = idOf(identity.name);
  return { ...(view.get('location', id) ?? VolumeLocation.fromPartial({ id })), identity };
}

/** Returns the identities that change because a task has started with their volumes. */
export function identitiesAfterStart(
  view: LocationView,
  service: Service,
  task: Task,
): VolumeLocation[] {
  const { serviceId, nodeId, slot } = task;
  if (isPreStart(task)) return [];
  return writtenVolumes(service, task).flatMap((name) => {
    const known = identityOf(view, name);
    const use = task.localVolumes?.uses.find((one) => one.name === name);
    // A replica's copy that has no record has moved, or was empty.
    const recorded = new Set(view.byKey('location', 'volume', name).map((one) => one.nodeId));
    const holders = (known?.holders ?? [])
      .filter((one) => view.get('service', one.serviceId) && view.get('node', one.nodeId))
      .filter((one) => !use?.isPerNode || one.serviceId !== serviceId || recorded.has(one.nodeId));
    const own = holders.filter((one) => one.serviceId === serviceId);
    const isKnown = own.some((one) => one.nodeId === nodeId);
    // A volume with one current copy has left its previous node.
    const isSingle = use !== undefined && !use.isPerNode;
    if (isKnown && (slot !== 1 || own[0]?.nodeId === nodeId)) return [];
    const others = holders.filter(
      (one) =>
        one.serviceId !== serviceId ||
        (one.nodeId !== nodeId && !(isSingle && !isKnown && one === own[0])),
    );
    const added = { serviceId, nodeId };
    const ordered = slot === 1 || isSingle ? [added, ...others] : [...others, added];
    const stack =
      known &&
      (holders.length > 0 || use?.isPerNode) &&
      known.holders.some((one) => view.get('service', one.serviceId))
        ? known.stack
        : service.spec?.labels[STACK_LABEL];
    const identity = {
      name,
      stack: stack ?? '',
      retired: known?.retired ?? [],
      holders: ordered.slice(0, MAX_HOLDERS),
    };
    return sameValue(identity, known) ? [] : identityRecord(view, identity);
  });
}

/**
 * Reports whether a service expects its data in a volume. It does not if it was created again, or if its last update has
 * added the mount again, because the volume can have been removed on purpose in between.
 */
export function expectsData(
  view: LocationView,
  { service, slot }: Member,
  volume: string,
): boolean {
  const { id, previousSpec } = service;
  const hasUsed = identityOf(view, volume)?.holders.some(({ serviceId }) => serviceId === id);
  const wasMounted =
    previousSpec === undefined ||
    plainSources(previousSpec.task).some(
      (source) => expandedName(service, source, slot) === volume,
    );
  return hasUsed === true && wasMounted;
}

/** Returns the nodes with a service's copies of a volume, starting with that of its first slot. */
export function holdingNodes(view: LocationView, service: Service, volume: string): string[] {
  const held = (identityOf(view, volume)?.holders ?? [])
    .filter(({ serviceId }) => serviceId === service.id)
    .map(({ nodeId }) => nodeId);
  const single = view
    .byKey('location', 'volume', volume)
    .find(({ services }) => services.includes(nameOf(service)));
  // The service had one replica, and no task has started since its copy was recorded, moved or chosen.
  const isNewer =
    single && (held.length === 0 || single.isArriving || single.start !== CopyStart.KEEP);
  return isNewer ? [single.nodeId, ...held.slice(1)] : held;
}

/** Returns the plain local volumes that a task writes. The volume of an image is omitted, because no user asked for it. */
export function writtenVolumes(service: Service, { spec, slot }: Task): string[] {
  const plain = plainSources(spec);
  const names = (spec?.container?.mounts ?? [])
    .filter((mount) => mount.type === 'volume' && plain.includes(mount.source))
    .filter((mount) => !mount.readOnly && volumeKindOf(mount) !== 'image')
    .flatMap(({ source }) => expandedName(service, source, slot) ?? []);
  return [...new Set(names)];
}
