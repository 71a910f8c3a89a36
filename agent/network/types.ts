import type { Endpoint, Host, ServiceVip } from '../../shared/gen/shoal/v1/dispatcher.ts';
import type { Network, PortConfig } from '../../shared/gen/shoal/v1/objects.ts';

/** By network id. */
export type InterfaceNames = Readonly<Record<string, string | undefined>>;

/** A task of this host as the data plane sees it: it is wired from `attach` to `detach`. */
export type LocalTask = Readonly<{
  taskId: string;
  serviceId: string;
  /** The container's hostname, for its own lookups. */
  hostname: string;
  /** Asked for names that are not the cluster's; undefined: the host's own. */
  nameservers?: readonly string[] | undefined;
  attachments: readonly Readonly<{
    networkId: string;
    /** CIDR, as allocated by the manager. */
    address: string;
    /** The same of IPv6, where the network has it. */
    address6?: string | undefined;
  }>[];
  /** It has a link to its host as well: its way outside, and its last interface. */
  isBridged?: boolean;
  /** Undefined: eth0, eth1, … in the order of its attachments. */
  interfaceNames?: InterfaceNames | undefined;
  /** Ports in host mode: bound on this host's addresses and forwarded to the task. */
  hostPorts: readonly PortConfig[];
  /**
   * Of a container whose namespace somebody else makes and wires: it gets one interface more, with the way to its
   * network alone.
   */
  guest?: GuestLink;
}>;

export type GuestLink = Readonly<{
  /** The container's, by its name under /run/netns; it is there before `attach`, and stays after `detach`. */
  namespace: string;
  interfaceName: string;
  macAddress: string;
}>;

/** What `attach` made: the namespace for the container, and what its files shall say. */
export type Wiring = Readonly<{
  netnsPath: string;
  /** Nameserver lines and the rest of /etc/resolv.conf are made from these. */
  nameservers: readonly string[];
  /** Must be set in the container's network namespace (linux.sysctl of its OCI spec). */
  sysctls: Readonly<Record<string, string>>;
  /** Host-mode ports with the published port that was bound (dynamic ones filled in). */
  hostPorts: readonly PortConfig[];
  interfaces: readonly Readonly<{
    networkId: string;
    address: string;
    gateway: string;
    address6?: string | undefined;
    gateway6?: string | undefined;
    macAddress: string;
    name: string;
    /** Of a task's interface on a node-local network. */
    endpointId?: string;
    /** It carries what comes by published ports, and what leaves the cluster: peers cannot reach the task there. */
    isIngress: boolean;
  }>[];
}>;

/**
 * What the managers told this host, whole: the last versioned view. `revision` is the store index it was
 * read at. Only networks that concern this host are in it (plus the ingress network).
 */
export type NetworkView = Readonly<{
  revision: number;
  nodeId: string;
  dataPathPort: number;
  networks: ReadonlyMap<string, Network>;
  vips: ReadonlyMap<string, ServiceVip>; // key "NETWORK/SERVICE"
  endpoints: ReadonlyMap<string, Endpoint>; // key "NETWORK/TASK"
  hosts: ReadonlyMap<string, Host>; // key node id, this host included
}>;

/** Packets of one task, since it is counted; they begin anew when its table is made anew. */
export type TaskTraffic = Readonly<{
  /** Writes of clients, and of the task to them: with questions and answers each is one of both. */
  requests: number;
  replies: number;
  connections: number;
}>;

/** Tries to reach a service that has no task, by one of its ports or addresses; `total` may begin anew. */
export type Knocking = Readonly<{ key: string; serviceId: string; total: number }>;

/** What the data plane counts on the way of packets. */
export interface TrafficMeter {
  /** Counts these tasks' packets from the next round on, and no others'. */
  count(taskIds: ReadonlySet<string>): void;
  /** Those of the counted tasks that could be read. */
  traffic(): Promise<ReadonlyMap<string, TaskTraffic>>;
  /** Whether some service's clients may be held here now. */
  readonly isHolding: boolean;
  knocks(): Promise<readonly Knocking[]>;
}

/**
 * The data plane of this host. Everything in the kernel is derived from the view plus the local tasks:
 * at start, after an error and once a minute it is compared and mended, every ten minutes while nothing uses it. Crashing or stopping changes nothing.
 */
export interface DataPlane {
  /** Takes a new view; returns at once. Changes are coalesced; `appliedRevision` says how far the kernel is. */
  setView(view: NetworkView): void;
  readonly appliedRevision: number;
  /** What on this host stands in the way of services, for the administrator; found at start and once a minute. */
  readonly warnings: readonly string[];
  onApplied(listener: (revision: number) => void): () => void;
  /** Told why rounds fail, and of nothing (empty) once they do not any more. */
  onFault(listener: (reason: string) => void): () => void;
  /**
   * Makes the task's namespace and its links, addresses and routes; its networks must be in the view
   * (waits for them until the signal aborts). Repeating it is safe: the same wiring comes back.
   * Throws ShoalError `failed-precondition` when a host port is taken ("port 80/tcp is already in use on this host").
   */
  attach(task: LocalTask, signal: AbortSignal): Promise<Wiring>;
  /** Takes it all away. No error when it is gone already. */
  detach(taskId: string): Promise<void>;
  /**
   * At start, before anything else is done (none on a fresh host): tasks whose containers still run, so that their
   * wiring is kept. Everything else that is ours goes. Later again for those of them whose ports were not known then.
   */
  adopt(tasks: readonly LocalTask[]): Promise<void>;
  /** Before `adopt`, of what is wired already: as if it were among its tasks. */
  expect(tasks: readonly LocalTask[]): void;
  /** Removes everything of ours from the kernel: on leaving a cluster. */
  removeAll(): Promise<void>;
  /** Host side interface of a task's attachment, for counters. */
  hostInterface(taskId: string, networkId: string): { netnsPath: string; name: string } | undefined;
  close(): Promise<void>;
}
