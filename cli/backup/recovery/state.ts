import type {
  Cluster,
  Node,
  Service,
  StoreObject,
  Task,
  Volume,
  VolumeLocation,
} from '../../../shared/gen/shoal/v1/objects.ts';

/** The objects of a cluster backup that a recovery plans with. */
export type LostCluster = Readonly<{
  cluster: Cluster | undefined;
  nodes: readonly Node[];
  services: readonly Service[];
  tasks: readonly Task[];
  volumes: readonly Volume[];
  locations: readonly VolumeLocation[];
}>;

export function lostCluster(objects: readonly StoreObject[]): LostCluster {
  const kinds = objects.flatMap(({ kind }) => kind ?? []);
  return {
    cluster: kinds.flatMap((one) => (one.$case === 'cluster' ? [one.value] : []))[0],
    nodes: kinds.flatMap((one) => (one.$case === 'node' ? [one.value] : [])),
    services: kinds.flatMap((one) => (one.$case === 'service' ? [one.value] : [])),
    tasks: kinds.flatMap((one) => (one.$case === 'task' ? [one.value] : [])),
    volumes: kinds.flatMap((one) => (one.$case === 'volume' ? [one.value] : [])),
    locations: kinds.flatMap((one) =>
      one.$case === 'location' && !one.value.identity ? [one.value] : [],
    ),
  };
}

export function serviceName({ spec }: Service): string {
  return spec?.name ?? '';
}

export function nodeName({ id, description }: Node): string {
  return description?.hostname || id;
}
