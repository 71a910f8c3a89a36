import type { StaleFlow } from '../kernel/diff.ts';
import type { HostState, LinkState } from './links.ts';

/** The kernel operations that bridge networks need. Each operation has taken effect when its promise resolves. */
export interface BridgeKernel {
  /** Enables IP forwarding. Called before the first bridge is created and again for each verification. */
  prepare(): Promise<void>;
  read(): Promise<HostState>;
  /** Runs `ip -batch` lines in the host's namespace. Throws if one fails. */
  run(lines: readonly string[]): Promise<void>;
  /** Like `run`, but for removals. It ignores errors about objects that no longer exist. */
  undo(lines: readonly string[]): Promise<void>;
  /** Sets the sysctls of bridges, to allow published ports on 127.0.0.1 and optionally to enable IPv6. */
  tune(bridges: readonly string[], ipv6: boolean): Promise<void>;
  /** Lists the container namespaces that this module created. */
  namespaces(): Promise<string[]>;
  removeNamespaces(names: readonly string[]): Promise<void>;
  /**
   * Returns Shoal's macvlan and ipvlan links inside a namespace. These links are not visible from the host's namespace.
   */
  readContainerLinks(namespace: string): Promise<readonly LinkState[]>;
  /** Runs `ip -batch` lines in a container's namespace and ignores "already exists" errors. */
  configureContainer(namespace: string, lines: readonly string[]): Promise<void>;
  /** Applies nft transactions, and then deletes the conntrack entries of the `stranded` UDP flows. */
  applyTable(transactions: readonly string[], stranded: readonly StaleFlow[]): Promise<void>;
  /** Lets bridge traffic through other tools' firewalls. Returns warnings about those that still block it. */
  allowInFirewalls(bridges: readonly string[]): Promise<readonly string[]>;
  /** Removes the rules that `allowInFirewalls` added for a bridge that is being deleted. */
  removeFromFirewalls(bridge: string): Promise<void>;
  close(): Promise<void>;
}
