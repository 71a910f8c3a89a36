import type { AddressPools } from './convert-network.ts';
import type {
  Container,
  Image,
  Labels,
  NamedFile,
  Network,
  Node,
  Service,
  Volume,
} from './docker-types.ts';

/** What the old daemon has: its cluster, where it is a manager, and its own host. */
export type OldWorld = Readonly<{
  hostname: string;
  /** In its cluster; empty where it is in none. */
  nodeId: string;
  /** `worker`: the cluster is there, but cannot be seen from this host. */
  role: 'manager' | 'worker' | 'alone';
  /** Daemon settings from `docker info` that apply to containers and tasks. */
  logDriver?: string | undefined;
  securityOptions?: readonly string[];
  nodes: readonly Node[];
  services: readonly Service[];
  /** Hostnames with tasks, by the ids of services. */
  hostsOf: ReadonlyMap<string, readonly string[]>;
  /** Also those that only services know, as the cluster's `host`. */
  networkNames: ReadonlyMap<string, string>;
  networks: readonly Network[];
  /** Those that the cluster cuts its networks from. */
  pools: AddressPools;
  configs: readonly NamedFile[];
  secrets: readonly NamedFile[];
  containers: readonly Container[];
  volumes: readonly Volume[];
  images: readonly Image[];
}>;

/** A volume here, as far as a copy depends on it. */
export type NewVolume = Readonly<{
  labels: Labels;
  isEmpty: boolean;
  isUsed: boolean;
  createdAt?: string | undefined;
}>;

/** What is here already. */
export type NewWorld = Readonly<{
  hostname: string;
  isManager: boolean;
  /** The default log driver of this host. */
  logDriver?: string | undefined;
  nodes: readonly Node[];
  services: readonly Service[];
  networks: readonly Network[];
  configs: readonly NamedFile[];
  secrets: readonly NamedFile[];
  containers: readonly Container[];
  volumes: ReadonlyMap<string, NewVolume>;
  /** Ids and names. */
  images: ReadonlySet<string>;
}>;
