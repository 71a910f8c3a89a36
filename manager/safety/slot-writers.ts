// Asks the gate for writing whether a task can start while an earlier task of its slot writes the same data.

import type { ServiceSpec } from '../../shared/gen/shoal/v1/objects.ts';
import { CRON_CONCURRENCY_LABEL } from '../../shared/labels/names.ts';
import { routesOf } from '../../shared/model/http/routes.ts';
import type { UpdateOrder } from '../../shared/model/http/update-order.ts';
import { isDeployedByShoal } from '../../shared/model/service/lifecycle.ts';
import { isAutoReplicated } from '../../shared/model/volume/auto-replication.ts';
import { isClusterMount } from '../../shared/model/volume/cluster-mounts.ts';
import { isKeptMount } from '../../shared/model/volume/kept-mounts.ts';
import { volumeKindOf } from '../../shared/model/volume/service-volumes.ts';
import { isSharedMount } from '../../shared/model/volume/shared-mounts.ts';
import { sharingOf } from '../model/volumes/claims.ts';
import type { ReadView } from '../store/types.ts';
import { databaseFilesOf } from './database-files.ts';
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
  return refusedWrite(view, order, next, old) === undefined;
}

/** Returns a write of `next` that has to wait until `old` has exited. */
export function refusedWrite(
  view: View,
  order: UpdateOrder,
  next: Writer,
  old: Writer,
): Write | undefined {
  return overlapsOf(view, order, next, old).find(({ permission }) => !permission)?.write;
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
  // The next task of the slot gets a kept volume even if its spec does not show that yet, and the volume has one writer.
  const kept = written.filter(({ mount }) => isKeptMount(mount));
  if (kept.length > 0)
    return kept.map((write) => ({ write, allowsTwoWriters: false, permission: undefined }));
  const writes = written.length === 0 ? [] : writesOfTask(next);
  const files = databaseFilesOf(next.spec?.container, writes).map(({ write }) => write);
  const isOtherRun = next.jobIteration !== old.jobIteration;
  return writes.flatMap((write) =>
    written
      .filter(({ data }) => intersects(data, write.data))
      .map((other) =>
        overlapOf(view, order, write, other, { isOtherRun, isDatabase: files.includes(write) }),
      ),
  );
}

function overlapOf(
  view: View,
  order: UpdateOrder,
  write: Write,
  other: Write,
  { isOtherRun, isDatabase }: Readonly<{ isOtherRun: boolean; isDatabase: boolean }>,
): Overlap {
  const { labels } = write;
  const { isMarkedShared, isSingleWriterVolume } = sharingOfWrite(view, write);
  const allowsTwoWriters =
    !isSingleWriterVolume && [write, other].every((one) => volumeKindOf(one.mount) !== 'image');
  const permission = permissionFor('slot', {
    order,
    allowsTwoWriters,
    isMarkedShared,
    isDatabase,
    hasRoute: routesOf(labels).length > 0,
    isOfDockerClient: !isDeployedByShoal(labels) && !isDeployedByShoal(other.labels),
    isOverlappingRun: isOtherRun && labels[CRON_CONCURRENCY_LABEL]?.trim() === 'allow',
  });
  return { write, allowsTwoWriters, permission };
}

/** Returns what the mark `x-shared` and the access mode of a cluster volume allow. */
export function sharingOfWrite(view: View, { mount, source, labels }: Write) {
  const volume = isClusterMount(mount) ? view.byName('volume', source) : undefined;
  const isSharedVolume = volume !== undefined && sharingOf(volume) === 'all';
  return {
    isSingleWriterVolume: volume !== undefined && !isSharedVolume,
    // The sharing mode of a volume of `x-replicate` is not the user's choice.
    isMarkedShared:
      (isSharedVolume && !isAutoReplicated(volume.spec?.labels)) ||
      isSharedMount(labels, mount.target),
  };
}

function writerOf(spec: ServiceSpec | undefined, slot: number): Writer {
  const { name = '', labels = {}, task } = spec ?? {};
  return { spec: task, serviceName: name, serviceLabels: labels, slot, jobIteration: undefined };
}
