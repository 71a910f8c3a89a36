import type { CutFlow } from '../diff.ts';
import type { HostState, LinkState } from './links.ts';

/** What bridges need of the kernel. Every call is complete when its promise is. */
export interface BridgeKernel {
  /** Before anything is made, and with each look at the kernel: enables forwarding. */
  prepare(): Promise<void>;
  read(): Promise<HostState>;
  /** Lines of `ip -batch` in the host's namespace. Throws when one fails. */
  run(lines: readonly string[]): Promise<void>;
  /** The same to take something away: what is gone already is no error. */
  undo(lines: readonly string[]): Promise<void>;
  /** Kernel settings of bridges: ports published on the host's 127.0.0.1, and IPv6 where it is asked for. */
  tune(bridges: readonly string[], ipv6: boolean): Promise<void>;
  /** Names of containers' namespaces of ours. */
  namespaces(): Promise<string[]>;
  removeNamespaces(names: readonly string[]): Promise<void>;
  /** Links of ours that have no end on the host. */
  readInside(namespace: string): Promise<readonly LinkState[]>;
  /** Lines of `ip -batch` in a container's namespace; what is there already is no error. */
  wire(namespace: string, lines: readonly string[]): Promise<void>;
  /** Transactions of nft, then the end of UDP flows that they strand. */
  applyTable(transactions: readonly string[], stranded: readonly CutFlow[]): Promise<void>;
  /** Lets traffic of bridges pass the filters of other tools on the host; gives what stays in the way, in words. */
  passForeign(bridges: readonly string[]): Promise<readonly string[]>;
  /** Takes back what it did for a bridge that goes. */
  leaveForeign(bridge: string): Promise<void>;
  close(): Promise<void>;
}
