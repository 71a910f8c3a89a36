// Determines which storage a task sees at a path.

import { sameValue } from '../../model/equal.ts';
import { below, isWithin } from '../../model/volume/bind-paths.ts';
import { isDataMount } from '../../model/volume/classify.ts';
import { groupOfSource, REPLICATED_DRIVER } from '../../model/volume/cluster-mounts.ts';
import { expandedName } from '../../model/volume/expanded-name.ts';
import { absolutePath } from '../compose/paths.ts';
import type { Facts } from './facts.ts';
import type { Storage } from './findings.ts';
import type { MountView, ServiceView } from './service-view.ts';

/** The storage at a path of one slot, and the mount that provides it. */
export type Place = Readonly<{ path: string; slot: number; mount: MountView; storage: Storage }>;

/** Limits the work for a service with a huge replica count. */
const MAX_SLOTS = 1_000;

const joined = (...parts: readonly string[]) => absolutePath('/', parts.join('/') || '/');

/** Returns the slots of a service. One that is scaled to zero still has the data of its first slot. */
export function slotsOf({ replicas = 1 }: ServiceView): number[] {
  return Array.from({ length: Math.min(Math.max(replicas, 1), MAX_SLOTS) }, (_, at) => at + 1);
}

/** Returns the place of the innermost mount around a path, or undefined if the path is in the container's own file system. */
export function placeAt(service: ServiceView, path: string, slot: number): Place | undefined {
  const [mount] = service.mounts
    .filter(({ target }) => isWithin(target, path))
    .sort((a, b) => b.target.length - a.target.length);
  return mount && placeOf(service, mount, slot, path);
}

export function placeOf(
  service: ServiceView,
  mount: MountView,
  slot: number,
  path = mount.target,
): Place {
  const subpath = joined(mount.subpath, below(mount.target, path)).slice(1);
  return { path, slot, mount, storage: { ...rootOf(service, mount, slot), subpath } };
}

/** Returns the places of a service's mounts. A mount has one place for each slot that has its own volume. */
export function placesOf(service: ServiceView): Place[] {
  return service.mounts.flatMap((mount) => {
    const slots = mount.source.includes('{{') ? slotsOf(service) : [1];
    const places = slots.map((slot) => placeOf(service, mount, slot));
    return [
      ...new Map(places.toReversed().map((one) => [one.storage.name, one])).values(),
    ].reverse();
  });
}

function rootOf(service: ServiceView, mount: MountView, slot: number): Omit<Storage, 'subpath'> {
  const { type, source, driverOptions } = mount;
  if (type === 'tmpfs' || driverOptions.type === 'tmpfs')
    return { kind: 'temporary', name: 'tmpfs' };
  if (source === '' || /\.Task\.(ID|Name)/.test(source))
    return { kind: 'temporary', name: 'anonymous volume' };
  const name = nameInSlot(service, source, slot);
  if (type === 'bind') return { kind: 'host-path', name: joined(name) };
  return { kind: type === 'cluster' ? 'cluster-volume' : 'volume', name };
}

/** A template that depends on the node stays as it is. */
function nameInSlot({ name, labels, mode, replicas }: ServiceView, source: string, slot: number) {
  const spec = {
    name,
    labels,
    mode: { $case: mode === 'replicated-job' ? 'replicatedJob' : mode },
  };
  // The name replaces the id, which a new service does not have yet. A global task has the slot 0.
  return expandedName({ id: name, spec }, source, replicas === undefined ? 0 : slot) ?? source;
}

/** Reports whether a task can write data there that outlives it. */
export function isPersistent({ mount, storage }: Place): boolean {
  const { type, target, isReadOnly: readOnly, driver, driverOptions } = mount;
  const fields = {
    type,
    source: storage.name,
    target,
    readOnly,
    volume: { driver, driverOptions },
  };
  return storage.kind !== 'temporary' && isDataMount(fields);
}

/** Reports whether a place is persistent, and is not known to be unwritten or missing. */
export function holdsData(place: Place, { storage }: Facts): boolean {
  return isPersistent(place) && (storage?.get(place.storage.name) ?? 'written') === 'written';
}

/** Reports whether each node has its own copy of the storage. */
export function isPerNode({ mount, storage: { kind } }: Place): boolean {
  const isPlain = mount.driver === '' && Object.keys(mount.driverOptions).length === 0;
  return kind === 'host-path' || (kind === 'volume' && isPlain);
}

/** Reports whether no other slot has the same storage. */
export function isOfSlot(service: ServiceView, { mount, slot, storage }: Place): boolean {
  if (mount.type === 'cluster' && groupOfSource(mount.source) !== undefined) return true;
  return placeOf(service, mount, slot + 1).storage.name !== storage.name;
}

/** Reports whether `next` shows the same directory as `now`. */
export function isSame(now: Place, next: Place): boolean {
  return contains(now, next) && contains(next, now) && !becomesReplicated(now, next);
}

/** Reports whether the directory of `inner` is that of `outer`, or lies below it. */
export function contains(outer: Place, inner: Place): boolean {
  const inside = addressesOf(inner);
  return addressesOf(outer).some((one) => inside.some((other) => isWithin(one, other)));
}

export function hasSameDriver({ mount: a }: Place, { mount: b }: Place): boolean {
  return a.driver === b.driver && sameValue(a.driverOptions, b.driverOptions);
}

/**
 * A replicated volume is another object than the local volume of its name. The reverse change has no effect, because the
 * managers set the driver of every mount that names a replicated volume.
 */
function becomesReplicated(now: Place, next: Place): boolean {
  return next.mount.driver === REPLICATED_DRIVER && now.mount.driver !== REPLICATED_DRIVER;
}

/** Returns paths that identify a directory. A volume of a device, such as an NFS export, also has that device's address. */
function addressesOf({ mount, storage: { kind, name, subpath } }: Place): string[] {
  if (kind === 'temporary') return [];
  const { device, o = '' } = mount.driver === '' ? mount.driverOptions : {};
  const options = o.split(',');
  const server = options.find((option) => option.startsWith('addr=')) ?? '';
  const origin = options.some((one) => /^r?bind$/.test(one)) ? 'host-path' : `device ${server}`;
  return [joined(kind, name, subpath), ...(device ? [joined(origin, device, subpath)] : [])];
}
