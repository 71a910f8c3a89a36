import type { Endpoint, Host, ServiceVip } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Network, PortConfig } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Mesh } from './mesh.ts';

/** Interface names by network ID. */
export type InterfaceNames = Readonly<Record<string, string | undefined>>;

/** A task on this host, as the data plane sees it between `attach` and `detach`. */
export type LocalTask = Readonly<{
  taskId: string;
  serviceId: string;
  /** The container's hostname, which the container itself can resolve. */
  hostname: string;
  /** Whether the names of the task's service resolve to the task's own address, in the task's own queries. */
  resolvesToItself?: boolean;
  /** Upstream DNS servers for external names. Defaults to the host's DNS servers. */
  nameservers?: readonly string[] | undefined;
  attachments: readonly Readonly<{
    networkId: string;
    /** The task's IPv4 address in CIDR notation, as allocated by the manager. */
    address: string;
    /** IPv6 address in CIDR notation, if the network has IPv6. */
    address6?: string | undefined;
  }>[];
  /**
   * Whether the task also has a direct link to its host. That link is its last interface and carries its egress
   * traffic.
   */
  isBridged?: boolean;
  /** Custom interface names. The default is eth0, eth1 and so on, in the order of the attachments. */
  interfaceNames?: InterfaceNames | undefined;
  /** Host-mode ports, which are forwarded to the task. Each is bound on all of this host's addresses, or on one. */
  hostPorts: readonly PortConfig[];
  /**
   * Set for a standalone container, whose namespace the data plane does not own. The container gets one additional
   * interface, with routes only to the attached overlay network.
   */
  guest?: StandaloneLink;
  /** Set if the task is on the ingress network only for internal routes. It then sends only replies through that network. */
  hasPassiveIngress?: boolean;
  /** Set if the task can have links from an earlier attachment, whose namespace a process or a socket keeps alive. */
  wasAttached?: boolean;
  /**
   * Set for the HTTP proxy's link to a network. New TCP connections to these virtual IPs and ports, such as `10.0.1.2 . 80`,
   * go to the proxy. Another call of `attach` replaces the list.
   */
  diverted?: readonly string[];
}>;

export type StandaloneLink = Readonly<{
  /** Name of the container's namespace under /run/netns. It exists before `attach` and remains after `detach`. */
  namespace: string;
  interfaceName: string;
  macAddress: string;
}>;

/** The result of `attach`, which is the container's network namespace and its network settings. */
export type TaskNetworking = Readonly<{
  netnsPath: string;
  /** DNS servers for the container's /etc/resolv.conf. */
  nameservers: readonly string[];
  /** Must be set in the container's network namespace (linux.sysctl of its OCI spec). */
  sysctls: Readonly<Record<string, string>>;
  /** Host-mode ports, with dynamic port numbers filled in. */
  hostPorts: readonly PortConfig[];
  interfaces: readonly Readonly<{
    networkId: string;
    address: string;
    gateway: string;
    address6?: string | undefined;
    gateway6?: string | undefined;
    macAddress: string;
    name: string;
    /** Set for a task's interface on a node-local network. */
    endpointId?: string;
    /**
     * Whether the interface only carries published-port and egress traffic. Other tasks cannot use it to reach this
     * task.
     */
    isIngress: boolean;
  }>[];
}>;

/**
 * The complete network state that the managers last sent to this host. `revision` is the store index at which it was
 * read. It contains only the networks that this host uses, plus the ingress network.
 */
export type NetworkView = Readonly<{
  revision: number;
  nodeId: string;
  dataPathPort: number;
  /** Whether no task can connect to the outside, as in a drill. Published ports still work. */
  blocksEgress?: boolean;
  networks: ReadonlyMap<string, Network>;
  vips: ReadonlyMap<string, ServiceVip>; // Keyed by "NETWORK_ID/SERVICE_ID".
  endpoints: ReadonlyMap<string, Endpoint>; // Keyed by "NETWORK_ID/TASK_ID".
  hosts: ReadonlyMap<string, Host>; // Keyed by node ID. Includes this host.
}>;

/** The items of a `NetworkView` that have changed, with the same keys. A removed item has the value undefined. */
export type ViewUpdate = Readonly<{
  revision: number;
  dataPathPort: number;
  networks: ReadonlyMap<string, Network | undefined>;
  vips: ReadonlyMap<string, ServiceVip | undefined>;
  endpoints: ReadonlyMap<string, Endpoint | undefined>;
  hosts: ReadonlyMap<string, Host | undefined>;
}>;

/** Cumulative traffic counters of one task. They reset when the nftables table is replaced. */
export type TaskTraffic = Readonly<{
  /** Number of writes by clients and by the task. In a request-response protocol, each exchange adds one to both. */
  requests: number;
  replies: number;
  connections: number;
}>;

/** Number of attempts to reach a service without tasks through one of its ports or VIPs. `total` can reset. */
export type HeldConnections = Readonly<{ key: string; serviceId: string; total: number }>;

/** Traffic counters of the data plane. */
export interface TrafficMeter {
  /** Sets the tasks whose traffic is counted. The change takes effect with the next reconciliation. */
  count(taskIds: ReadonlySet<string>): void;
  /** Returns the counters of all counted tasks that could be read. */
  traffic(): Promise<ReadonlyMap<string, TaskTraffic>>;
  /** Whether this host currently makes connections wait for any service that has no tasks. */
  readonly isHolding: boolean;
  heldConnections(): Promise<readonly HeldConnections[]>;
}

/**
 * The overlay data plane of this host. All kernel state is derived from the managers' network state (`NetworkView`) and
 * the local tasks. The kernel state is verified and repaired at startup, after an error, and once a minute, or every
 * ten minutes while unused. A crash or shutdown leaves it unchanged.
 */
export interface DataPlane {
  /**
   * Sets the latest network state from the managers and returns immediately. Changes are coalesced. `appliedRevision`
   * is the last revision applied to the kernel.
   */
  setView(view: NetworkView): void;
  /** Like `setView`, but changes only the given items. The cost depends on the change, not on the size of the view. */
  updateView(update: ViewUpdate): void;
  readonly appliedRevision: number;
  /**
   * Warnings for the administrator about host settings that block service traffic. Updated at startup and once a
   * minute.
   */
  readonly warnings: readonly string[];
  /** Undefined in a cluster without the mesh. */
  readonly mesh?: Pick<Mesh, 'setConnected'> | undefined;
  onApplied(listener: (revision: number) => void): () => void;
  /** Calls `listener` with the reason when reconciliation fails, and with an empty string when it recovers. */
  onFault(listener: (reason: string) => void): () => void;
  /**
   * Creates the task's namespace, links, addresses and routes. It waits until the task's networks are in the view or
   * `signal` aborts. The call is idempotent. Throws `failed-precondition` if a host port is in use ("port 80/tcp is
   * already in use on this host").
   */
  attach(task: LocalTask, signal: AbortSignal): Promise<TaskNetworking>;
  /**
   * Resolves with the reason once the attachment of a task is broken and cannot be repaired. Never settles if the task is
   * detached first, or is not attached.
   */
  untilBroken(taskId: string): Promise<string>;
  /** Removes everything that `attach` created. Succeeds if the task is not attached. */
  detach(taskId: string): Promise<void>;
  /**
   * Registers the tasks whose containers are still running, so that their attachments are kept and all other leftovers
   * are removed. Call this first at startup, even with no tasks. Call it again later for tasks whose ports were not
   * known at that time.
   */
  adopt(tasks: readonly LocalTask[]): Promise<void>;
  /** Registers tasks that are already attached to their networks. The next call of `adopt` adopts them too. */
  expect(tasks: readonly LocalTask[]): void;
  /** Removes all of the data plane's kernel state when the host leaves a cluster. */
  removeAll(): Promise<void>;
  /** Returns the end of a task's veth pair that is outside the container, for reading its traffic counters. */
  hostInterface(taskId: string, networkId: string): { netnsPath: string; name: string } | undefined;
  close(): Promise<void>;
}
