import type {
  Cluster,
  Node,
  Service,
  StoreObject,
  Task,
  Volume,
  VolumeLocation,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { isHostPath } from '../../../shared/model/volume/bind-paths.ts';
import { isCurrentCopy } from '../../../shared/model/volume/copy-records.ts';
import { supersededCheck } from '../../../shared/volumes/retired-copies.ts';

/** The objects of a cluster backup that a recovery plans with. */
export type LostCluster = Readonly<{
  cluster: Cluster | undefined;
  nodes: readonly Node[];
  services: readonly Service[];
  tasks: readonly Task[];
  volumes: readonly Volume[];
  /** The current copies of local volumes. */
  locations: readonly VolumeLocation[];
  /** The copies that the current ones have replaced. */
  formerCopies: readonly VolumeLocation[];
}>;

export function lostCluster(objects: readonly StoreObject[]): LostCluster {
  const kinds = objects.flatMap(({ kind }) => kind ?? []);
  const records = kinds.flatMap((one) => (one.$case === 'location' ? [one.value] : []));
  const isRetired = supersededCheck(records);
  return {
    cluster: kinds.flatMap((one) => (one.$case === 'cluster' ? [one.value] : []))[0],
    nodes: kinds.flatMap((one) => (one.$case === 'node' ? [one.value] : [])),
    services: kinds.flatMap((one) => (one.$case === 'service' ? [one.value] : [])),
    tasks: kinds.flatMap((one) => (one.$case === 'task' ? [one.value] : [])),
    volumes: kinds.flatMap((one) => (one.$case === 'volume' ? [one.value] : [])),
    // The original of `--keep-data` is no longer backed up, and no service waits for it.
    locations: records.filter(
      (one) => isCurrentCopy(one) && !isHostPath(one.volume) && !isRetired(one.volume, one.nodeId),
    ),
    formerCopies: records.filter(({ succession }) => succession !== undefined),
  };
}

export function serviceName({ spec }: Service): string {
  return spec?.name ?? '';
}

export function nodeName({ id, description }: Node): string {
  return description?.hostname || id;
}
