import type { Changes, CutFlow } from './diff.ts';
import type { NamespaceState } from './state.ts';
import type { TableShape } from './tables.ts';

/** A namespace of ours; `undefined` is the host's own, which the process runs in. */
export type Namespace = string | undefined;

/** What is done to the kernel, as the data plane needs it. Every call is complete when its promise is. */
export interface Kernel {
  /** Before all else, and with each look at the kernel: forwarding on the host. */
  prepareHost(): Promise<void>;
  /** Lets our traffic pass the filters of other tools on the host; gives what stays in the way, in words. */
  passForeign(): Promise<readonly string[]>;
  /** Reports whether an interface of the host has this IPv4 address. */
  hasAddress(address: string): Promise<boolean>;
  /** Names of our namespaces that exist. */
  namespaces(): Promise<string[]>;
  /** False for a name with nothing behind it, as a power loss leaves it. */
  isNamespace(name: string): Promise<boolean>;
  /** Those that exist already are left as they are. */
  makeNamespaces(names: readonly string[]): Promise<void>;
  /** Their links go with them, some time later. Those that are gone are no error. */
  removeNamespaces(names: readonly string[]): Promise<void>;
  /** Kernel settings of a network's namespace or of the host's links; repeated with each `dump`. */
  tune(namespace: Namespace, links: readonly string[], ipv6?: boolean): Promise<void>;
  /** `table6`: with all of IPv6, which is not looked at otherwise. */
  dump(namespace: Namespace, table: TableShape, table6?: TableShape): Promise<NamespaceState>;
  /**
   * Of sets that count, in one go; cheap enough to be asked several times a second. Throws when one is not there.
   * `table` has its family in front: `ip sw`.
   */
  counters(
    namespace: Namespace,
    table: string,
    sets: readonly string[],
  ): Promise<ReadonlyMap<string, Counters>>;
  /** Lines of `ip -batch`. Throws when one fails. */
  makeLinks(lines: readonly string[], namespace?: Namespace): Promise<void>;
  /** Deletes links by name; those that are gone are no error. */
  removeLinks(namespace: Namespace, names: readonly string[]): Promise<void>;
  /**
   * Each container's commands in its own namespace; what exists already is no error. One answer for each:
   * undefined, or what failed.
   */
  wire(containers: readonly ContainerScript[]): Promise<(string | undefined)[]>;
  /** Carries out all but `makeLinks`. Throws when a part fails: the state is unknown then. */
  apply(namespace: Namespace, changes: Changes, transactions: readonly string[]): Promise<void>;
  /** Removes the host's table, links and addresses, and what `passForeign` added. */
  removeHost(table: string): Promise<void>;
  close(): Promise<void>;
}

/** Packets by element of a set. */
export type Counters = ReadonlyMap<string, number>;

export type ContainerScript = Readonly<{ namespace: string; lines: readonly string[] }>;

/** The flows to cut, as arguments of `conntrack -D`. `keys` are VIPs or `udp . PORT`; back-ends may have ports. */
export function conntrackArguments({ key, backend, isIpv6 }: CutFlow): string[] | undefined {
  const [protocolOrVip = '', port] = key.split(' . ');
  const address = backend.split(' . ')[0] ?? '';
  const reply = address === '' ? [] : ['--reply-src', address];
  const family = isIpv6 ? ['-f', 'ipv6'] : [];
  if (port === undefined) return ['-p', 'udp', '--orig-dst', protocolOrVip, ...reply, ...family];
  if (protocolOrVip !== 'udp') return undefined;
  return ['-p', 'udp', '--orig-port-dst', port, ...reply, ...family];
}
