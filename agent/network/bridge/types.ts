import type { Wiring } from '../types.ts';

/** A network that only this host has: one of Docker's three, or one that a user made. */
export type HostNetwork = HostNetworkSpec &
  Readonly<{
    /** 64 hex digits; the cluster's id for this host's part of a node-local network. */
    id: string;
    createdAtMs: number;
  }>;

/** What a user says of a network. */
export type HostNetworkSpec = Readonly<{
  name: string;
  driver: 'bridge' | 'macvlan' | 'ipvlan' | 'host' | 'null';
  labels: Readonly<Record<string, string>>;
  options: Readonly<Record<string, string>>;
  internal: boolean;
  ipv6: boolean;
  /** Those that are missing are chosen; `host` and `none` have none. */
  pools: readonly AddressPool[];
  /** Only shown: every container can attach to a network of its host. */
  attachable?: boolean;
  /** Only shown: the request had an empty `IPAM.Options`, as the CLI sends it. */
  hasIpamOptions?: boolean;
  /** It only holds addresses and options for other networks; its driver is `null`. */
  configOnly?: boolean;
  /** Name of the config-only network that gives it addresses and options. */
  configFrom?: string;
}>;

/** Where a network's addresses come from: IPv4 or IPv6. */
export type AddressPool = Readonly<{
  /** Empty in a request: any that is free. */
  subnet: string;
  /** The host's address on the bridge, without a prefix length. Empty in a request: the first of the subnet. */
  gateway: string;
  /** The request named the subnet but no gateway. */
  isGatewayChosen?: boolean;
  /** Containers get addresses of this part only; empty: of the whole subnet. */
  range: string;
  /** Name -> address that no container gets. */
  auxAddresses: Readonly<Record<string, string>>;
}>;

/** What a container asks for on one network. */
export type EndpointRequest = Readonly<{
  /** Name, id, or the beginning of an id. */
  network: string;
  /** Further names of the container, for others on the network. */
  aliases?: readonly string[];
  /** Of a node-local network of the cluster, whose id `network` is: the host has it while a task is on it. */
  definition?: HostNetworkSpec;
  /** Names for this container alone -> the container (name or id) that they mean. */
  links?: Readonly<Record<string, string>>;
  address?: string;
  address6?: string;
  macAddress?: string;
  /** Further addresses of its interface, IPv4 or IPv6, for this link alone. */
  linkLocal?: readonly string[];
  /** The container leaves by the network with the greatest one, of those by the first name; 0 when absent. */
  gatewayPriority?: number;
  /** Inside the container; empty: the first of eth0, eth1, … that is free. */
  interfaceName?: string;
  /** Settings of the interface, which their names call IFNAME. */
  sysctls?: Readonly<Record<string, string>>;
}>;

/** `-p`: the host's ports `first` to `last`, of which the first free one is taken; both 0: any. */
export type PublishRequest = Readonly<{
  protocol: 'tcp' | 'udp' | 'sctp';
  target: number;
  /** Of the host, IPv4 or IPv6; empty: all. */
  hostAddress: string;
  first: number;
  last: number;
}>;

export type PublishedPort = Readonly<{
  protocol: 'tcp' | 'udp' | 'sctp';
  target: number;
  /** 0.0.0.0 and :: for all. */
  hostAddress: string;
  /** 0 on a routed network, where the port is open only at the container's own address. */
  published: number;
}>;

/** A container as the networks of its host see it: wired from `attach` to `detach`, which is while it runs. */
export type HostAttachment = Readonly<{
  containerId: string;
  /** Without a leading slash. */
  name: string;
  hostname: string;
  /** In the order eth0, eth1, … None: a namespace with nothing but `lo`. */
  endpoints: readonly EndpointRequest[];
  ports: readonly PublishRequest[];
  /** Asked for names that are not containers'; absent: the host's own. */
  nameservers?: readonly string[] | undefined;
  /** It is on networks of the cluster, too, and by one of them (`open`) has a way out; absent: it is on none. */
  cluster?: 'open' | 'internal' | undefined;
  /** Of a task that the data plane wires, too: its name under /run/netns. Its resolver and default route stay as they are. */
  sharedNamespace?: string | undefined;
  /** Of one that runs: the places that its configuration says it has. */
  joined?: readonly HostEndpoint[] | undefined;
}>;

/** A container's place on a network; has all that `ContainerEndpoint` of the runtime has. */
export type HostEndpoint = Readonly<{
  endpointId: string;
  networkId: string;
  networkName: string;
  /** CIDR. */
  address: string;
  /** Empty on an internal network. */
  gateway: string;
  /** Empty without IPv6. */
  address6: string;
  gateway6: string;
  macAddress: string;
  /** As asked for. */
  aliases: readonly string[];
  /** All names that others on the network find it by. */
  dnsNames: readonly string[];
  interfaceName: string;
  /** Of networks of the cluster: whether this one leads nowhere else. */
  internal?: boolean;
}>;

export type HostWiring = Wiring &
  Readonly<{
    endpoints: readonly HostEndpoint[];
    ports: readonly PublishedPort[];
    /** By which the container reaches its host; empty where it does not. */
    hostAddress: string;
  }>;

/** One container on a network, as `docker network inspect` shows it. */
export type HostMember = Readonly<{ containerId: string; name: string; endpoint: HostEndpoint }>;

/** What users did, for `docker events`. Starts and ends of containers are told by who starts them. */
export type NetworkChange = Readonly<{
  action: 'create' | 'destroy' | 'connect' | 'disconnect';
  network: HostNetwork;
  /** Of the last two. */
  containerId?: string;
}>;

/**
 * The networks of this host and the containers on them, whether or not it is in a cluster. What the kernel holds outlives
 * this process: connections of running containers go on. Errors are ShoalError in Docker's words: `not-found` (no such
 * network), `resource-exhausted` (a port or an address is taken), `invalid-argument`, `failed-precondition`.
 *
 * Not for `--network host` (the container has no namespace) nor `container:X` (it gets X's `netnsPath`).
 */
export interface HostNetworks {
  /**
   * At start, before all else: the containers that run. They keep their wiring; what else is ours in the kernel goes.
   * Their requests are those of their last `attach`. Never rejects: what is not ready then is tried again by whoever needs it.
   */
  adopt(running: readonly HostAttachment[]): Promise<void>;
  /**
   * Before the container starts: makes its namespace and wires it. Repeating it gives the same wiring. Nothing stays when
   * it throws.
   */
  attach(attachment: HostAttachment, signal: AbortSignal): Promise<HostWiring>;
  /** Once it has ended. No error when nothing is there. */
  detach(containerId: string): Promise<void>;
  /** As `attach` gave it, with later changes; undefined when it is not attached. */
  wiring(containerId: string): HostWiring | undefined;
  /** Joins an attached container to one more network. Throws `permission-denied` when it is on it. */
  connect(containerId: string, endpoint: EndpointRequest): Promise<HostWiring>;
  /** Throws `permission-denied` when it is not on it. */
  disconnect(containerId: string, network: string): Promise<HostWiring>;
  /** Others find it by its new name only. */
  rename(containerId: string, name: string): Promise<void>;
  /** The container no longer knows another one by this name of its own. */
  unlink(containerId: string, alias: string): Promise<void>;
  list(): readonly HostNetwork[];
  /** By id, name, or a unique beginning of an id. Throws ShoalError `not-found`. */
  get(network: string): HostNetwork;
  members(networkId: string): readonly HostMember[];
  create(spec: HostNetworkSpec): Promise<HostNetwork>;
  /** Throws `permission-denied` while a container is on it. */
  remove(network: string): Promise<void>;
  /** What on this host stands in the way of containers, for its administrator. */
  readonly warnings: readonly string[];
  /** Changes nothing in the kernel. */
  close(): Promise<void>;
}
