import type { StringMap } from '../../shared/docker/api/common.ts';
import type { ContainerInspectJson } from '../../shared/docker/api/container.ts';
import type { ImageJson, NetworkJson, VolumeJson } from '../../shared/docker/api/engine.ts';
import type { FileJson, NodeJson, ServiceJson } from '../../shared/docker/api/swarm.ts';
import type { AddressPools } from './convert-network.ts';

/** A snapshot of the Docker daemon: the objects on its host, and those of its swarm if it is a manager. */
export type DockerSnapshot = Readonly<{
  hostname: string;
  /** The swarm node ID, or empty if the daemon is not in a swarm. */
  nodeId: string;
  /** A `worker` is part of a swarm but cannot read the swarm's objects. */
  role: 'manager' | 'worker' | 'alone';
  /** Daemon settings from `docker info` that apply to containers and tasks. */
  logDriver?: string | undefined;
  securityOptions?: readonly string[];
  nodes: readonly NodeJson[];
  services: readonly ServiceJson[];
  /** Hostnames of the nodes that run tasks, by service ID. */
  hostsOf: ReadonlyMap<string, readonly string[]>;
  /** Network names by ID. Includes unlisted networks that services refer to, such as the swarm-scoped `host`. */
  networkNames: ReadonlyMap<string, string>;
  networks: readonly NetworkJson[];
  /** The address pools from which the swarm allocates subnets. */
  pools: AddressPools;
  configs: readonly FileJson[];
  secrets: readonly FileJson[];
  containers: readonly ContainerInspectJson[];
  volumes: readonly VolumeJson[];
  images: readonly ImageJson[];
}>;

/** The properties of a Shoal volume that determine whether a Docker volume's files can be copied into it. */
export type ShoalVolume = Readonly<{
  labels: StringMap;
  isEmpty: boolean;
  isUsed: boolean;
  createdAt?: string | undefined;
}>;

/** A volume on one node of the Shoal cluster. */
export type NodeVolume = Readonly<{
  name: string;
  hostname: string;
  labels: StringMap;
  /** Whether a device, a file server or a plugin has the files. */
  isExternal: boolean;
}>;

/** A snapshot of the objects that already exist in Shoal. */
export type ShoalSnapshot = Readonly<{
  hostname: string;
  isManager: boolean;
  /** Whether this host is in a cluster whose services it cannot read. */
  isWorker: boolean;
  /** The default log driver of this host. */
  logDriver?: string | undefined;
  nodes: readonly NodeJson[];
  services: readonly ServiceJson[];
  networks: readonly NetworkJson[];
  configs: readonly FileJson[];
  secrets: readonly FileJson[];
  containers: readonly ContainerInspectJson[];
  volumes: ReadonlyMap<string, ShoalVolume>;
  /** The volumes of all nodes. They are read only if the swarm has several hosts. */
  nodeVolumes: readonly NodeVolume[];
  /** The IDs and names of all images. */
  images: ReadonlySet<string>;
}>;
