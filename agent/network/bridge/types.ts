import type { TaskNetworking } from '../model/types.ts';

/** A host-local network, either predefined or user-defined. */
export type HostNetwork = HostNetworkSpec &
  Readonly<{
    /** 64 hex digits, or the cluster's ID for this host's instance of a node-local network. */
    id: string;
    createdAtMs: number;
  }>;

/** The user-specified settings of a network. */
export type HostNetworkSpec = Readonly<{
  name: string;
  driver: 'bridge' | 'macvlan' | 'ipvlan' | 'host' | 'null';
  labels: Readonly<Record<string, string>>;
  options: Readonly<Record<string, string>>;
  internal: boolean;
  ipv6: boolean;
  /** Address pools. Missing ones are allocated automatically. `host` and `none` have no pools. */
  pools: readonly AddressPool[];
  /** For display only, because every container can attach to a host-local network. */
  attachable?: boolean;
  /** For display only. Whether the request had an empty `IPAM.Options`, as the CLI sends it. */
  hasIpamOptions?: boolean;
  /** Whether the network only holds addresses and options for other networks. Its driver is then `null`. */
  configOnly?: boolean;
  /** Name of the config-only network that provides the addresses and options. */
  configFrom?: string;
}>;

/** An IPv4 or IPv6 address pool of a network. */
export type AddressPool = Readonly<{
  /** If empty in a request, a free subnet is chosen. */
  subnet: string;
  /**
   * The host's address on the bridge, without a prefix length. If empty in a request, the subnet's first address is
   * used.
   */
  gateway: string;
  /** Whether the request specified the subnet but no gateway. */
  isGatewayChosen?: boolean;
  /** Address range for containers. If empty, the whole subnet is used. */
  range: string;
  /** Reserved addresses by name. They are never assigned to containers. */
  auxAddresses: Readonly<Record<string, string>>;
}>;

/** A container's requested settings on one network. */
export type EndpointRequest = Readonly<{
  /** Network name, ID or ID prefix. */
  network: string;
  /** Additional DNS names of the container on this network. */
  aliases?: readonly string[];
  /**
   * Definition of a node-local cluster network, in which case `network` is its ID. It exists on the host while a task
   * uses it.
   */
  definition?: HostNetworkSpec;
  /** This container's link aliases, each mapped to the name or ID of another container. */
  links?: Readonly<Record<string, string>>;
  address?: string;
  address6?: string;
  macAddress?: string;
  /** Additional link-local IPv4 or IPv6 addresses for the interface. */
  linkLocal?: readonly string[];
  /** The network with the highest priority gets the default route, and ties are broken by name. Defaults to 0. */
  gatewayPriority?: number;
  /** Interface name in the container. Defaults to the first free name of eth0, eth1 and so on. */
  interfaceName?: string;
  /** Sysctls for the interface. IFNAME in a key is replaced with the interface name. */
  sysctls?: Readonly<Record<string, string>>;
}>;

/** A `-p` request. The first free host port from `first` to `last` is used. If both are 0, any free port is used. */
export type PublishRequest = Readonly<{
  protocol: 'tcp' | 'udp' | 'sctp';
  target: number;
  /** IPv4 or IPv6 host address to publish on. If empty, all addresses are used. */
  hostAddress: string;
  first: number;
  last: number;
}>;

export type PublishedPort = Readonly<{
  protocol: 'tcp' | 'udp' | 'sctp';
  target: number;
  /** 0.0.0.0 and :: mean all addresses. */
  hostAddress: string;
  /** 0 on a routed network, where the port is open only at the container's own address. */
  published: number;
}>;

/**
 * A container's host-local network settings. The container is attached from `attach` to `detach`, which is while it
 * runs.
 */
export type HostAttachment = Readonly<{
  containerId: string;
  /** Container name without a leading slash. */
  name: string;
  hostname: string;
  /** Endpoints in the order eth0, eth1 and so on. If empty, the namespace contains only `lo`. */
  endpoints: readonly EndpointRequest[];
  ports: readonly PublishRequest[];
  /** Upstream DNS servers for external names. Defaults to the host's DNS servers. */
  nameservers?: readonly string[] | undefined;
  /** Set if the container is also on cluster networks. `open` means that at least one of them allows egress. */
  cluster?: 'open' | 'internal' | undefined;
  /**
   * Set for a task that is also on overlay networks. It names the task's existing namespace under /run/netns. The DNS
   * server and the default route in that namespace are left unchanged.
   */
  sharedNamespace?: string | undefined;
  /** For a running container, the endpoints in its stored configuration. */
  joined?: readonly HostEndpoint[] | undefined;
}>;

/** A container's endpoint on a network. It is a superset of the runtime's `ContainerEndpoint`. */
export type HostEndpoint = Readonly<{
  endpointId: string;
  networkId: string;
  networkName: string;
  /** IPv4 address in CIDR notation. */
  address: string;
  /** IPv4 gateway address, or empty on an internal network. */
  gateway: string;
  /** IPv6 address in CIDR notation, or empty if the network has no IPv6. */
  address6: string;
  gateway6: string;
  macAddress: string;
  /** The aliases as requested. */
  aliases: readonly string[];
  /** All names by which other containers on the network can resolve this one. */
  dnsNames: readonly string[];
  interfaceName: string;
  /** Whether the network is internal. Set only for cluster networks. */
  internal?: boolean;
}>;

export type HostNetworkStatus = TaskNetworking &
  Readonly<{
    endpoints: readonly HostEndpoint[];
    ports: readonly PublishedPort[];
    /** The address at which the container reaches its host, or empty if it cannot. */
    hostAddress: string;
  }>;

/** One container on a network, as `docker network inspect` shows it. */
export type HostMember = Readonly<{ containerId: string; name: string; endpoint: HostEndpoint }>;

/**
 * A network change that a user requested, for `docker events`. Connects and disconnects that result from starting or
 * stopping a container are published by the container lifecycle code instead.
 */
export type NetworkChange = Readonly<{
  action: 'create' | 'destroy' | 'connect' | 'disconnect';
  network: HostNetwork;
  /** Set for `connect` and `disconnect`. */
  containerId?: string;
}>;

/** A change to a local or a cluster network, with the fields that its event needs. */
export type NamedNetworkChange = Pick<NetworkChange, 'action' | 'containerId'> &
  Readonly<{ network: Readonly<{ id: string; name: string; driver: string }> }>;

/**
 * Manages the host-local networks and their containers, whether or not the host is in a cluster. The kernel state
 * outlives shoald, so the connections of running containers continue.
 *
 * Methods throw ShoalError with Docker's messages. The codes include `not-found` for an unknown network,
 * `resource-exhausted` for a port or address in use, `invalid-argument` and `failed-precondition`.
 *
 * This is not used for `--network host`, which has no namespace, or for `container:X`, which uses X's `netnsPath`.
 */
export interface HostNetworks {
  /**
   * Adopts the running containers, each with the request of its last `attach`. Their network setup is kept, and
   * anything else that a previous shoald process left is removed. Call this first at startup. It never rejects, because
   * the next operation retries after a failure.
   */
  adopt(running: readonly HostAttachment[]): Promise<void>;
  /**
   * Creates and connects a container's namespace before the container starts. The call is idempotent, and a failure
   * leaves nothing behind.
   */
  attach(attachment: HostAttachment, signal: AbortSignal): Promise<HostNetworkStatus>;
  /** Removes a container's network setup after it has exited. Succeeds if it is not attached. */
  detach(containerId: string): Promise<void>;
  /** Returns the result of `attach` including later changes, or undefined if the container is not attached. */
  statusOf(containerId: string): HostNetworkStatus | undefined;
  /** Connects an attached container to another network. Throws `permission-denied` if it is already connected. */
  connect(containerId: string, endpoint: EndpointRequest): Promise<HostNetworkStatus>;
  /** Disconnects a container from a network. Throws `permission-denied` if it is not connected. */
  disconnect(containerId: string, network: string): Promise<HostNetworkStatus>;
  /** Replaces a container's DNS name. */
  rename(containerId: string, name: string): Promise<void>;
  /** Removes one of a container's `--link` aliases. */
  unlink(containerId: string, alias: string): Promise<void>;
  list(): readonly HostNetwork[];
  /** Finds a network by ID, name or unique ID prefix. Throws `not-found`. */
  get(network: string): HostNetwork;
  members(networkId: string): readonly HostMember[];
  create(spec: HostNetworkSpec): Promise<HostNetwork>;
  /** Removes a network. Throws `permission-denied` if a container is connected to it. */
  remove(network: string): Promise<void>;
  /** Warnings for the administrator about host settings that block container traffic. */
  readonly warnings: readonly string[];
  /** Stops managing the networks and leaves the kernel state unchanged. */
  close(): Promise<void>;
}
