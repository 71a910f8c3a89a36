// Asks the gate for writing whether a service can start to write a volume that a service outside of its stack writes.
import type { ServiceSpec } from '../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { REPLICATED_DRIVER } from '../../shared/model/volume/cluster-mounts.ts';
import { runningReleases } from '../model/services/releases.ts';
import type { ReadView } from '../store/types.ts';
import { type Permission, permissionFor } from './write-gate.ts';
import { dataOf, intersects, uncovered, type Write, writesOf } from './written-data.ts';

/** A volume that `service` and a service outside of its stack would both write. Without `permission`, that is refused. */
type ForeignWrite = Readonly<{
  service: string;
  volume: string;
  permission: Permission | undefined;
}>;

type StackChange = Readonly<{
  stack: string;
  /** The present specs of the stack's services. */
  before: readonly ServiceSpec[];
  /** The specs that are created or updated. */
  after: readonly ServiceSpec[];
  isAllowed: boolean;
  isOfDockerClient: boolean;
}>;

/** Returns one entry for each volume of a changed service that a service outside of the stack also writes. */
export function foreignWrites(view: ReadView, change: StackChange): ForeignWrite[] {
  const { stack, before, after, isAllowed, isOfDockerClient } = change;
  const own = after.flatMap((spec) =>
    writesOf(spec)
      .filter(({ mount }) => mount.type !== 'bind')
      .map((write) => ({ service: spec.name, write })),
  );
  if (own.length === 0) return [];
  const others = Map.groupBy(writesOutside(view, stack), ({ source }) => source);
  const written = before.flatMap(dataOf);
  return own.flatMap(({ service, write }) => {
    const { source, data } = write;
    const rivals = (others.get(source) ?? []).filter((other) => intersects(other.data, data));
    if (rivals.length === 0) return [];
    const permission = permissionFor('otherStack', {
      isExternal: !isDeclaredAsOwn(write),
      isLent:
        source.startsWith(`${stack}_`) &&
        rivals.every(({ mount }) => mount.volume?.labels[STACK_LABEL] === undefined),
      isAlreadyShared: uncovered([data], written).length === 0,
      isAllowed,
      isOfDockerClient,
    });
    return { service, volume: source, permission };
  });
}

/**
 * Reports whether a file declares a volume without `external`. A client then sends the stack's label or the replicated
 * driver with the mount. The mount of a CSI volume is the same in both cases, so a release lists those volumes.
 */
function isDeclaredAsOwn({ mount: { volume } }: Write): boolean {
  return volume?.labels[STACK_LABEL] !== undefined || volume?.driver === REPLICATED_DRIVER;
}

/** A release in progress counts with the specs that it has yet to apply. */
function writesOutside(view: ReadView, stack: string): Write[] {
  const pending = runningReleases(view)
    .flatMap(({ services }) => services)
    .map(({ specId }) => view.get('releaseSpec', specId)?.service);
  return [...[...view.all('service')].map(({ spec }) => spec), ...pending]
    .filter((spec) => spec?.labels[STACK_LABEL] !== stack)
    .flatMap(writesOf);
}
