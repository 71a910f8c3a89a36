// Asks the gate for writing whether a task can start while an earlier task of its slot writes the same data.

import type { ServiceSpec } from '../../shared/gen/shoal/v1/objects.ts';
import { routesOf } from '../../shared/model/http/routes.ts';
import type { UpdateOrder } from '../../shared/model/http/update-order.ts';
import { isDeployedByShoal } from '../../shared/model/service/lifecycle.ts';
import { isAutoReplicated } from '../../shared/model/volume/auto-replication.ts';
import { isClusterMount } from '../../shared/model/volume/cluster-mounts.ts';
import { volumeKindOf } from '../../shared/model/volume/service-volumes.ts';
import { isSharedMount } from '../../shared/model/volume/shared-mounts.ts';
import { sharingOf } from '../model/volumes/claims.ts';
import type { ReadView } from '../store/types.ts';
import { type Permission, permissionFor } from './write-gate.ts';
import { intersects, type Write, type Writer, writesOfTask } from './written-data.ts';

type View = Pick<ReadView, 'byName'>;

/** Data that two tasks of a slot would write at once. `permission` is undefined if the old task has to exit first. */
type Overlap = Readonly<{
  write: Write;
  allowsTwoWriters: boolean;
  permission: Permission | undefined;
}>;

/** Reports whether `next` can start while `old` runs. */
export function canWriteBeside(view: View, order: UpdateOrder, next: Writer, old: Writer): boolean {
  return overlapsOf(view, order, next, old).every(({ permission }) => permission !== undefined);
}

/** Reports whether the order start-first is honored when a task with `spec` replaces `old`. */
export function canStartFirst(view: View, spec: ServiceSpec | undefined, old: Writer): boolean {
  return canWriteBeside(view, 'start-first', writerOf(spec, old.slot), old);
}

/** Returns the overlaps of a start-first update from a task with the labels of `before` to one with the same mounts. */
export function startFirstOverlaps(view: View, spec: ServiceSpec, before = spec): Overlap[] {
  const next = writerOf(spec, 1);
  return overlapsOf(view, 'start-first', next, { ...next, serviceLabels: before.labels });
}

function overlapsOf(view: View, order: UpdateOrder, next: Writer, old: Writer): Overlap[] {
  const written = writesOfTask(old);
  return (written.length === 0 ? [] : writesOfTask(next)).flatMap((write) =>
    written
      .filter(({ data }) => intersects(data, write.data))
      .map((other) => overlapOf(view, order, write, other)),
  );
}

function overlapOf(view: View, order: UpdateOrder, write: Write, other: Write): Overlap {
  const { mount, source, labels } = write;
  const volume = isClusterMount(mount) ? view.byName('volume', source) : undefined;
  const isSharedVolume = volume !== undefined && sharingOf(volume) === 'all';
  const allowsTwoWriters =
    (volume === undefined || isSharedVolume) &&
    [write, other].every((one) => volumeKindOf(one.mount) !== 'image');
  const permission = permissionFor('slot', {
    order,
    allowsTwoWriters,
    // The sharing mode of a volume of `x-replicate` is not the user's choice.
    isMarkedShared:
      (isSharedVolume && !isAutoReplicated(volume.spec?.labels)) ||
      isSharedMount(labels, mount.target),
    hasRoute: routesOf(labels).length > 0,
    isOfDockerClient: !isDeployedByShoal(labels) && !isDeployedByShoal(other.labels),
  });
  return { write, allowsTwoWriters, permission };
}

function writerOf(spec: ServiceSpec | undefined, slot: number): Writer {
  const { name = '', labels = {}, task } = spec ?? {};
  return { spec: task, serviceName: name, serviceLabels: labels, slot, jobIteration: undefined };
}
