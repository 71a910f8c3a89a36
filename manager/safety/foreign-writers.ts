// Asks the gate for writing whether a service can start to write data that a service outside of its stack writes.

import type { ServiceSpec, Task } from '../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import { sameValue } from '../../shared/model/equal.ts';
import { isOnNode } from '../../shared/model/service/task-state.ts';
import { isWithin } from '../../shared/model/volume/bind-paths.ts';
import { isDataPath, isSystemPath } from '../../shared/model/volume/classify.ts';
import { REPLICATED_DRIVER } from '../../shared/model/volume/cluster-mounts.ts';
import { isSharedMount } from '../../shared/model/volume/shared-mounts.ts';
import type { Reason } from '../../shared/reasons/codes.ts';
import { meets } from '../model/nodes/node-state.ts';
import { runningReleases } from '../model/services/releases.ts';
import type { ReadView } from '../store/types.ts';
import { type OutsideStorage, outsideStorageOf } from './outside-storage.ts';
import { type Permission, permissionFor } from './write-gate.ts';
import { dataOf, intersects, uncovered, type Write, writesOf } from './written-data.ts';

/** Data that `service` and a service outside of its stack would both write. Without `permission`, that is refused. */
type ForeignWrite = Readonly<{
  service: string;
  permission: Permission | undefined;
  refusal: Reason;
  warning: Reason;
}>;

type StorageWrite = OutsideStorage & Readonly<{ spec: ServiceSpec; write: Write }>;

type StackChange = Readonly<{
  stack: string;
  /** The present specs of the stack's services. */
  before: readonly ServiceSpec[];
  /** The specs that are created or updated. */
  after: readonly ServiceSpec[];
  isAllowed: boolean;
  isOfDockerClient: boolean;
}>;

/** Returns one entry for each mount of a changed service whose data a service outside of the stack also writes. */
export function foreignWrites(view: ReadView, change: StackChange): ForeignWrite[] {
  if (change.after.every((spec) => writesOf(spec).length === 0)) return [];
  const outside = activeSpecs(view).filter(({ labels }) => labels[STACK_LABEL] !== change.stack);
  return [...sameVolumes(change, outside), ...sameStorage(view, change, outside)];
}

function sameVolumes(change: StackChange, outside: readonly ServiceSpec[]): ForeignWrite[] {
  const { stack, before, after, isAllowed, isOfDockerClient } = change;
  const own = after.flatMap((spec) =>
    writesOf(spec)
      .filter(({ mount }) => mount.type !== 'bind')
      .map((write) => ({ service: spec.name, write })),
  );
  const others = Map.groupBy(outside.flatMap(writesOf), ({ source }) => source);
  const written = before.flatMap(dataOf);
  return own.flatMap(({ service, write }): ForeignWrite[] => {
    const { source: volume, data } = write;
    const rivals = (others.get(volume) ?? []).filter((other) => intersects(other.data, data));
    if (rivals.length === 0) return [];
    const permission = permissionFor('otherStack', {
      isExternal: !isDeclaredAsOwn(write),
      isLent:
        volume.startsWith(`${stack}_`) &&
        rivals.every(({ mount }) => mount.volume?.labels[STACK_LABEL] === undefined),
      isAlreadyShared: uncovered([data], written).length === 0,
      isMarkedShared: isSharedMount(write.labels, write.mount.target),
      isAllowed,
      isOfDockerClient,
    });
    const refusal = { code: 'second-stack', volume } as const;
    const code = isDeclaredAsOwn(write) ? 'foreign-volume' : 'external-writer';
    return [{ service, permission, refusal, warning: { code, volume } }];
  });
}

/** Compares the host paths, devices and shares behind the mounts, whatever the names of the volumes are. */
function sameStorage(
  view: ReadView,
  { before, after, isAllowed, isOfDockerClient }: StackChange,
  outside: readonly ServiceSpec[],
): ForeignWrite[] {
  const wanted = after.flatMap(storageWritesOf);
  if (wanted.length === 0) return [];
  const [written, others] = [before.flatMap(storageWritesOf), outside.flatMap(storageWritesOf)];
  const canMeet = (one: StorageWrite, other: StorageWrite) =>
    intersects(one.name, other.name) &&
    (!one.isPerNode || canShareNode(view, one.spec, other.spec));
  return wanted.flatMap((own): ForeignWrite[] => {
    const rivals = others.filter((other) => canMeet(own, other));
    const newRival = rivals.find((rival) => {
      const common = isWithin(own.name, rival.name) ? rival.name : own.name;
      return !written.some((old) => isWithin(old.name, common) && canMeet(old, rival));
    });
    const rival = newRival ?? rivals[0];
    if (rival === undefined) return [];
    const permission = permissionFor('otherStack', {
      isExternal: false,
      isLent: false,
      isAlreadyShared: newRival === undefined,
      isMarkedShared: isSharedMount(own.write.labels, own.write.mount.target),
      isAllowed,
      isOfDockerClient,
    });
    // The other service is not named, because the caller may not be allowed to see it.
    const fields = { path: own.name, isNested: own.name !== rival.name };
    const refusal = { code: 'second-stack-path', ...fields } as const;
    const warning = { code: 'foreign-path', ...fields } as const;
    return [{ service: own.spec.name, permission, refusal, warning }];
  });
}

function storageWritesOf(spec: ServiceSpec): StorageWrite[] {
  return writesOf(spec).flatMap((write) => {
    const storage = outsideStorageOf(write);
    if (storage === undefined) return [];
    // A directory that every host has, such as /srv, can hold data but belongs to no stack.
    const isCommon = storage.isPerNode && isSystemPath(storage.name) && isDataPath(storage.name);
    return isCommon ? [] : { ...storage, spec, write };
  });
}

/** Reports whether the constraints of two services allow a common node. A service that no node suits yet can get any. */
export function canShareNode(
  view: ReadView,
  ...specs: readonly [ServiceSpec, ServiceSpec]
): boolean {
  const nodes = [...view.all('node')];
  const [first = [], second = []] = specs.map(({ task }) =>
    nodes.filter((node) => meets(task?.placement?.constraints ?? [], node)),
  );
  return (
    first.length === 0 ||
    second.length === 0 ||
    new Set([...first, ...second]).size < first.length + second.length
  );
}

/**
 * Reports whether a file declares a volume without `external`. A client then sends the stack's label or the replicated
 * driver with the mount. The mount of a CSI volume is the same in both cases, so a release lists those volumes.
 */
function isDeclaredAsOwn({ mount: { volume } }: Write): boolean {
  return volume?.labels[STACK_LABEL] !== undefined || volume?.driver === REPLICATED_DRIVER;
}

/**
 * Returns the specs of all services. A release in progress counts with the specs that it has yet to apply, and an update
 * with the spec whose tasks still run.
 */
export function activeSpecs(view: ReadView): ServiceSpec[] {
  const pending = runningReleases(view)
    .flatMap(({ services }) => services)
    .map(({ specId }) => view.get('releaseSpec', specId)?.service);
  const present = [...view.all('service')].flatMap(({ id, spec, previousSpec, specVersion }) => {
    const isEarlier = (task: Task) => task.specVersion !== specVersion && isOnNode(task);
    const isUpdating =
      previousSpec !== undefined &&
      !sameValue(previousSpec.task?.container?.mounts, spec?.task?.container?.mounts) &&
      [...view.tasksOfService(id)].some(isEarlier);
    return isUpdating ? [spec, previousSpec] : [spec];
  });
  return [...present, ...pending].filter((spec) => spec !== undefined);
}
