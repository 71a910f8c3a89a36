// The identity of data. Its record outlives changes of the data's name, node, driver and number of replicas.
import {
  DataIdentity,
  type Service,
  type Task,
  VolumeLocation,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import { isPreStart } from '../../../../shared/model/service/pre-start.ts';
import { expandedName } from '../../../../shared/model/volume/expanded-name.ts';
import { volumeKindOf } from '../../../../shared/model/volume/service-volumes.ts';
import type { LocationView } from './copies.ts';
import { plainSources } from './slot-volumes.ts';
import type { Member } from './volume-set.ts';

const MAX_WRITERS = 200;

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
  if (isPreStart(task)) return [];
  return writtenVolumes(service, task).flatMap((name) => {
    const known = identityOf(view, name);
    if (known?.writerIds.includes(service.id)) return [];
    const others = (known?.writerIds ?? []).filter((id) => view.get('service', id));
    const stack = known && others.length > 0 ? known.stack : service.spec?.labels[STACK_LABEL];
    const writerIds = [...others, service.id].slice(-MAX_WRITERS);
    return identityRecord(
      view,
      DataIdentity.fromPartial({ ...known, name, stack: stack ?? '', writerIds }),
    );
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
  const hasUsed = identityOf(view, volume)?.writerIds.includes(id);
  const wasMounted =
    previousSpec === undefined ||
    plainSources(previousSpec.task).some(
      (source) => expandedName(service, source, slot) === volume,
    );
  return hasUsed === true && wasMounted;
}

/** Returns the plain local volumes that a task writes. The volume of an image is omitted, because no user asked for it. */
function writtenVolumes(service: Service, { spec, slot }: Task): string[] {
  const plain = plainSources(spec);
  const names = (spec?.container?.mounts ?? [])
    .filter((mount) => mount.type === 'volume' && plain.includes(mount.source))
    .filter((mount) => !mount.readOnly && volumeKindOf(mount) !== 'image')
    .flatMap(({ source }) => expandedName(service, source, slot) ?? []);
  return [...new Set(names)];
}
