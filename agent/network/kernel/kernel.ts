import type { Changes, StaleFlow } from './diff.ts';
import type { ManagedLinks } from './firewalls.ts';
import type { NamespaceState } from './state.ts';
import type { TableShape } from './tables.ts';

/** The name of a Shoal network namespace, or `undefined` for the host's namespace. */
export type Namespace = string | undefined;

/** The kernel operations that the data plane needs. Each operation has taken effect when its promise resolves. */
export interface Kernel {
  /** Enables IP forwarding on the host. Called first and again for each verification. */
  prepareHost(): Promise<void>;
  /** Lets the traffic of `links`, or of the overlay networks, through other firewalls. Returns warnings about those that still block it. */
  allowInFirewalls(links?: ManagedLinks): Promise<readonly string[]>;
  /** Reports whether an interface of the host has this IPv4 address. */
  hasAddress(address: string): Promise<boolean>;
  /** Lists Shoal's namespaces. */
  namespaces(): Promise<string[]>;
  /** Returns false for a stale name without a namespace, which a power loss can leave behind. */
  isNamespace(name: string): Promise<boolean>;
  /** Creates namespaces. Existing ones are left unchanged. */
  createNamespaces(names: readonly string[]): Promise<void>;
  /** Removes namespaces and ignores missing ones. The kernel deletes their links asynchronously. */
  removeNamespaces(names: readonly string[]): Promise<void>;
  /**
   * Applies the sysctls of an overlay network's namespace, or of Shoal's links on the host. Called again each time
   * `dump` has read the namespace.
   */
  tune(namespace: Namespace, links: readonly string[], ipv6?: boolean): Promise<void>;
  /** Reads the state of a namespace. IPv6 state is read only if `table6` is given. */
  dump(namespace: Namespace, table: TableShape, table6?: TableShape): Promise<NamespaceState>;
  /**
   * Reports whether an overlay network's namespace still has the state that was last applied to it. This is much
   * cheaper than `dump`. Returns false if that is uncertain, and never throws.
   */
  matches(namespace: string, applied: NamespaceState): Promise<boolean>;
  /**
   * Reads the element counters of several sets in one call, which is cheap enough to run several times a second. Throws
   * if a set does not exist. `table` includes the family, as in `ip sw`.
   */
  counters(
    namespace: Namespace,
    table: string,
    sets: readonly string[],
  ): Promise<ReadonlyMap<string, Counters>>;
  /** Runs `ip -batch` lines that create links. Throws if one fails. */
  createLinks(lines: readonly string[], namespace?: Namespace): Promise<void>;
  /** Deletes links by name and ignores missing ones. */
  removeLinks(namespace: Namespace, names: readonly string[]): Promise<void>;
  /**
   * Runs each container's commands in its namespace and ignores "already exists" errors. Returns an error message or
   * undefined for each container.
   */
  configureContainers(containers: readonly ContainerScript[]): Promise<(string | undefined)[]>;
  /**
   * Applies `changes` to a namespace, except for `changes.createLinks` and `changes.cut`. If this throws, the state of
   * the namespace is unknown.
   */
  apply(namespace: Namespace, changes: Changes, transactions: readonly string[]): Promise<void>;
  /** Deletes the conntrack entries of UDP flows. A failure is only logged, because the entries time out. */
  cutFlows(namespace: Namespace, flows: readonly StaleFlow[]): Promise<void>;
  /**
   * Removes Shoal's nftables table, links and addresses from the host's namespace, and everything that
   * `allowInFirewalls` added to other firewalls.
   */
  removeHost(table: string): Promise<void>;
  close(): Promise<void>;
}

/** Packet counts by set element. */
export type Counters = ReadonlyMap<string, number>;

export type ContainerScript = Readonly<{ namespace: string; lines: readonly string[] }>;
