// Asks the gate for writing whether the replicas of a service can start to write the same data.
import type { ServiceSpec } from '../../shared/gen/shoal/v1/objects.ts';
import { PLACE_COPIES_LABEL } from '../../shared/labels/names.ts';
import { sameValue } from '../../shared/model/equal.ts';
import { databaseOf } from '../../shared/model/service/database-of.ts';
import { runsSeveralTasks } from '../../shared/model/service/several-tasks.ts';
import { isClusterMount } from '../../shared/model/volume/cluster-mounts.ts';
import type { ReadView } from '../store/types.ts';
import { sharingOfWrite } from './slot-writers.ts';
import { type Permission, permissionFor } from './write-gate.ts';
import { sourcesOf, uncovered, type Write, writesOf } from './written-data.ts';

export type SpecChange = Readonly<{
  before: ServiceSpec | undefined;
  after: ServiceSpec;
  /** `request` is the creation or update of a single service, by any client. */
  cause: 'deployment' | 'rollback' | 'request';
}>;

/** Data that several replicas would write. Without `permission`, that is refused. */
type Overlap = Readonly<{ write: Write; permission: Permission | undefined }>;

export function replicaOverlaps(view: ReadView, { before, after, cause }: SpecChange): Overlap[] {
  const writes = commonWrites(after);
  const container = after.task?.container;
  if (writes.length === 0 || container === undefined) return [];
  const shared = commonWrites(before).map(({ data }) => data);
  const isDatabase = databaseOf(container) !== undefined;
  return writes.map((write) => {
    const { isMarkedShared, isSingleWriterVolume } = sharingOfWrite(view, write);
    const permission = permissionFor('replicas', {
      isMarkedShared,
      isKeptApart: isClusterMount(write.mount) ? isSingleWriterVolume : hasOwnNodes(after),
      hasChosenCopies: PLACE_COPIES_LABEL in after.labels,
      isAlreadyShared: uncovered([write.data], shared).length === 0,
      isDeployment: cause === 'deployment',
      isNewData: !writesOf(before).some(({ data }) => data === write.data),
      isDatabase,
      startsAutoscaling:
        cause === 'request' &&
        after.autoscale !== undefined &&
        !sameValue(after.autoscale, before?.autoscale),
    });
    return { write, permission };
  });
}

/** Returns the writes that all slots of a spec have in common, if it runs several at once. */
export function commonWrites(spec: ServiceSpec | undefined): Write[] {
  if (spec === undefined || !runsSeveralTasks(spec)) return [];
  const first = writesOf({ ...spec, mode: undefined });
  return first.filter(({ mount }) => sourcesOf(spec, mount, [1, 2]).length === 1);
}

function hasOwnNodes({ task }: ServiceSpec): boolean {
  return task?.placement?.maxReplicasPerNode === 1;
}
