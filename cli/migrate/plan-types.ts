import type { StringMap } from '../../shared/docker/api/common.ts';
import type { ServiceSpecJson } from '../../shared/docker/api/service-spec.ts';
import type { RestartPolicy } from './labels.ts';

export type Options = Readonly<{
  /** Names of the services and containers to migrate, along with their dependencies. Empty means everything. */
  only: readonly string[];
  /** Stop each original before its replacement starts. Otherwise, only workloads that write no data start in Shoal. */
  stopOld: boolean;
  /** Copy volumes even while they are in use. */
  live: boolean;
  /**
   * Start the services that have volumes on other hosts, if a migration on those hosts has copied the volumes.
   */
  volumesCopied: boolean;
  digest: (text: string) => string;
}>;

/**
 * Reports whether the user takes responsibility for the volumes of the named workloads. `volumesCopied` alone does not
 * suffice, because it is a regular step in the migration of a swarm.
 */
export const acceptsVolumes = ({ volumesCopied, only }: Options) =>
  volumesCopied && only.length > 0;

export type Kind =
  | 'node'
  | 'image'
  | 'network'
  | 'config'
  | 'secret'
  | 'volume'
  | 'service'
  | 'container';

/**
 * The planned action for an item:
 * - `make`: migrate it now.
 * - `stop`: only stop the original now.
 * - `there`: nothing to do.
 * - `wait`: migrate it in a later run, with another flag or after a prerequisite is met.
 * - `no`: it cannot be migrated.
 */
export type Verdict = 'make' | 'stop' | 'there' | 'wait' | 'no';

/** One object in a plan. `job` is set for the verdicts `make` and `stop`, and for a volume whose copy is checked. */
export type Item<Job = unknown> = Readonly<{
  kind: Kind;
  name: string;
  verdict: Verdict;
  /** Notes for the user, such as why the item must wait or cannot be migrated. */
  notes: readonly string[];
  job?: Job;
  /** Set if `--volumes-copied` requested the start of this service, but its volumes were not copied. */
  isRefused?: true;
}>;

export type NodeJob = Readonly<{ id: string; labels: StringMap; availability: string }>;
/** `names` are the image references to export with `GET /images/get`. */
export type ImageJob = Readonly<{ names: readonly string[]; bytes: number }>;
export type NetworkJob = Readonly<{ body: object }>;
export type FileJob = Readonly<{ id: string; spec: Readonly<{ Name: string }> }>;
export type VolumeJob = Readonly<{
  spec: Readonly<{ Name: string; Labels: StringMap }>;
  /** Whether the volume is a directory on the Docker host, so that its files must be copied. */
  copies: boolean;
  /** Whether Shoal has an earlier copy of the volume that must be removed first. */
  replaces: boolean;
}>;
/** Checks that Docker's volume has not changed since an earlier run copied it. */
export type CheckJob = Readonly<{ checks: true }>;
export type ServiceJob = Readonly<{
  /** The spec to apply, or undefined if the new service already has it or is waiting for its volumes. */
  make: Readonly<{ body: ServiceSpecJson }> | undefined;
  /** The ID of the Shoal service that an earlier run created. */
  existing: string | undefined;
  /** The ID of the Swarm service to stop first. */
  stops: string | undefined;
  /** The ID of the Swarm service if it was stopped earlier. Its tasks can still be shutting down. */
  stopped: string | undefined;
  /** The hosts on which the Swarm service has tasks. */
  hosts: readonly string[];
}>;
export type ContainerJob = Readonly<{
  /** The body of the create request, or undefined if the new container already exists. */
  body: object | undefined;
  /** The ID of the Docker container to stop and to keep from restarting, or undefined if it is left as it is. */
  stops: string | undefined;
  /** The restart policy that the running one of the two containers has. */
  policy: RestartPolicy;
  starts: boolean;
}>;

/** Services and containers that share volumes or depend on each other, and so must be stopped and migrated together. */
export type Group = Readonly<{
  volumes: readonly Item<VolumeJob | CheckJob>[];
  services: readonly Item<ServiceJob>[];
  containers: readonly Item<ContainerJob>[];
}>;

export type Plan = Readonly<{
  /** Notes about the migration as a whole. */
  notes: readonly string[];
  nodes: readonly Item<NodeJob>[];
  images: readonly Item<ImageJob>[];
  networks: readonly Item<NetworkJob>[];
  configs: readonly Item<FileJob>[];
  secrets: readonly Item<FileJob>[];
  groups: readonly Group[];
}>;

/** Returns all items of a plan in execution order. */
export function itemsOf(plan: Plan): readonly Item[] {
  const { nodes, images, networks, configs, secrets, groups } = plan;
  const grouped = groups.flatMap((each) => [...each.volumes, ...each.services, ...each.containers]);
  return [...nodes, ...images, ...networks, ...configs, ...secrets, ...grouped];
}
