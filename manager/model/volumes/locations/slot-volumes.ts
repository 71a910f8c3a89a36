// Lists the local volumes and host paths of a slot, and decides which slots share them.
import type {
  Mount,
  Service,
  ServiceSpec,
  Task,
  TaskSpec,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { PLACE_GROUP_LABEL, PLACE_VOLUME_LABEL } from '../../../../shared/labels/names.ts';
import { effectiveAutoscale } from '../../../../shared/model/autoscale/labels.ts';
import { databaseOf } from '../../../../shared/model/service/database-of.ts';
import { replicasOf } from '../../../../shared/model/service/replicas.ts';
import { isHostPath, normalizedPath } from '../../../../shared/model/volume/bind-paths.ts';
import {
  hasCacheVolumes,
  isDataMount,
  isScratchTarget,
  storageOf,
} from '../../../../shared/model/volume/classify.ts';
import { defaultsToOneCopy, sharesOneCopy } from '../../../../shared/model/volume/copies.ts';
import { expandedName } from '../../../../shared/model/volume/expanded-name.ts';
import { type VolumeKind, volumeKindOf } from '../../../../shared/model/volume/service-volumes.ts';

/** A local volume or a host path whose copies the managers record. */
export type SlotData = Readonly<{
  /** The name of the volume or the absolute path, with its templates expanded. */
  name: string;
  /**
   * Which copy a slot without a binding gets.
   * - `one`: the copy that other slots and services use.
   * - `separate`: the copy of its node.
   * - `once-written`: the copy of its node, until a replica has written to its own. This applies to shipped binds.
   */
  sharing: 'one' | 'separate' | 'once-written';
  /** Whether the name contains the slot. */
  isOfSlot: boolean;
  /** Whether it holds only temporary files, caches, logs or packages, so that no task waits for it. */
  isScratch: boolean;
}>;

type DataMount = Readonly<{ source: string; kind: VolumeKind | 'path'; isAtScratch: boolean }>;

const dataMounts = new WeakMap<TaskSpec, readonly DataMount[]>();

/** Returns the number of slots of a replicated service or job, or undefined for a global one. */
export function slotCount(spec: ServiceSpec | undefined): number | undefined {
  if (spec?.mode?.$case !== 'replicatedJob') return replicasOf(spec);
  const { maxConcurrent = 1, totalCompletions = maxConcurrent } = spec.mode.value;
  return totalCompletions;
}

/** Reports whether a service has at most one replica, and the autoscaler cannot add a second one. */
export function hasOneSlot(spec: ServiceSpec | undefined): boolean {
  if (spec === undefined || (slotCount(spec) ?? 2) > 1) return false;
  const autoscale = effectiveAutoscale(spec);
  return autoscale === undefined || autoscale.max <= 1;
}

/** Reports whether all tasks of a service run on one node, because it has one replica, has chosen one copy or is in a group. */
export function runsOnOneNode(spec: ServiceSpec | undefined): boolean {
  if (spec === undefined || slotCount(spec) === undefined) return false;
  const isGrouped = PLACE_GROUP_LABEL in spec.labels && hasDefaultCopies(spec);
  return hasOneSlot(spec) || sharesOneCopy(spec.labels) || isGrouped;
}

/** Returns the name of a service's placement group, or undefined if it is in none. */
export function placementGroupOf({ spec }: Service): string | undefined {
  const name = spec?.labels[PLACE_GROUP_LABEL];
  return name !== undefined && runsOnOneNode(spec) ? name : undefined;
}

/** Returns the data that a slot mounts with a task spec. A global service and a service with only caches have none. */
export function slotData(service: Service, task: TaskSpec | undefined, slot: number): SlotData[] {
  const mounts = dataMountsOf(task);
  const { spec } = service;
  if (mounts.length === 0 || spec === undefined) return [];
  if (slotCount(spec) === undefined || hasCacheVolumes(spec.labels)) return [];
  const [isTogether, isDefault] = [runsOnOneNode(spec), hasDefaultCopies(spec)];
  const found = new Map<string, SlotData>();
  for (const { source, kind, isAtScratch } of mounts) {
    const name = expandedName(service, source, slot);
    // A name that is also mounted at a directory for data holds data.
    if (name === undefined || found.get(name)?.isScratch === false) continue;
    const isOfSlot = name !== expandedName(service, source, slot + 1);
    const isWanted = kind === 'named' && PLACE_VOLUME_LABEL in spec.labels;
    const byDefault = kind === 'bind' ? 'once-written' : 'one';
    const sharing =
      isOfSlot || isTogether ? 'one' : isDefault && !isAtScratch ? byDefault : 'separate';
    const isScratch = isAtScratch && !(isWanted && sharing === 'one');
    found.set(name, { name, sharing, isOfSlot, isScratch });
  }
  return [...found.values()];
}

/** Returns the slot whose data a task uses. A step or a one-off task without a slot uses that of the first one. */
export function dataSlotOf({ slot }: Pick<Task, 'slot'>): number {
  return slot || 1;
}

/** Returns the local volumes of a slot that have one current copy. */
export function slotVolumes(service: Service, task: TaskSpec | undefined, slot: number): string[] {
  return slotData(service, task, slot).flatMap(({ name, sharing }) =>
    sharing === 'one' && !isHostPath(name) ? name : [],
  );
}

/** Reports whether the slots of a service can have different local volumes. */
export function hasVolumeTemplates(task: TaskSpec | undefined): boolean {
  return plainSources(task).some((source) => source.includes('{{'));
}

/** Reports whether a task mounts a local volume or a host path that can have a record. */
export function hasDataMounts(task: TaskSpec | undefined): boolean {
  return dataMountsOf(task).length > 0;
}

/** Returns the names or templates of the named local volumes without driver options that a task mounts. */
export function plainSources(task: TaskSpec | undefined): string[] {
  return dataMountsOf(task).flatMap(({ source, kind }) => (kind === 'path' ? [] : source));
}

/** Reports whether the replicas of a service are meant to share one copy. Unlike `SlotData.sharing`, it does not depend on their number. */
export function wantsOneCopy({ spec }: Service): boolean {
  return spec !== undefined && (sharesOneCopy(spec.labels) || hasDefaultCopies(spec));
}

function hasDefaultCopies({ labels, task }: ServiceSpec): boolean {
  return defaultsToOneCopy(labels, task?.placement?.maxReplicasPerNode);
}

function dataMountsOf(task: TaskSpec | undefined): readonly DataMount[] {
  const container = task?.container;
  if (task === undefined || container === undefined || container.mounts.length === 0) return [];
  const known = dataMounts.get(task);
  if (known !== undefined) return known;
  // A database can keep its journal in a directory for logs.
  const isScratch = ({ target }: Mount) => isScratchTarget(target, !!databaseOf(container));
  const mounts = container.mounts.flatMap((mount): DataMount[] => {
    const { kind, name } = storageOf(mount);
    if (kind === 'path') {
      const holdsData = isHostPath(name) && isDataMount(mount) && !isScratch(mount);
      return holdsData ? [{ source: normalizedPath(name), kind, isAtScratch: false }] : [];
    }
    const isNamed = kind === 'volume' || (kind === 'anonymous' && name !== '');
    return isNamed
      ? [{ source: name, kind: volumeKindOf(mount), isAtScratch: isScratch(mount) }]
      : [];
  });
  dataMounts.set(task, mounts);
  return mounts;
}
