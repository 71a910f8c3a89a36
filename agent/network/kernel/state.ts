/**
 * The state that Shoal manages in a network namespace, either the desired state or the state parsed from the kernel.
 * Keys and values use command syntax in a canonical form, so that two states can be compared as strings.
 */
export type NamespaceState = Readonly<{
  links: ReadonlyMap<string, LinkState>;
  /** Entries are `DEVICE ADDRESS/LENGTH`. Addresses, routes, neighbors and rules cover both IPv4 and IPv6. */
  addresses: ReadonlySet<string>;
  /** `TABLE DESTINATION` -> `unreachable`, `dev D scope link` or `via G dev D onlink`. */
  routes: ReadonlyMap<string, string>;
  /** `DEVICE ADDRESS` -> MAC address; permanent entries only. */
  neighbours: ReadonlyMap<string, string>;
  /** FDB entries of the VXLAN device, from MAC address to underlay address. */
  forwarding: ReadonlyMap<string, string>;
  /** Entries are `pref P fwmark M lookup T` or `pref P fwmark M goto P2`. IPv6 rules start with `-6 `. */
  rules: ReadonlySet<string>;
  /** The IPv4 nftables table, or undefined if it does not exist. */
  table: TableState | undefined;
  /** The IPv6 table, which exists only where IPv6 is in use. */
  table6?: TableState | undefined;
}>;

export type LinkState = Readonly<{
  kind: 'veth' | 'vxlan';
  up: boolean;
  /** If the desired state leaves `mtu` or `mac` undefined, the link keeps the value that it was created with. */
  mtu?: number | undefined;
  mac?: string | undefined;
  vxlan?: Readonly<{ vni: number; port: number; local: string }>;
}>;

export type TableState = Readonly<{
  /**
   * Hash of the nftables table's definition, without the elements of its sets and maps. If the table in the kernel has
   * a different hash, it is replaced completely.
   */
  fingerprint: number;
  /** Elements by set or map name and then by key. Set elements have an empty value. */
  sets: ReadonlyMap<string, ReadonlyMap<string, string>>;
  /**
   * The load-balancing tables. The key is `MAP KEY`, and the value lists the backend of each slot, or an empty string
   * for a missing slot.
   */
  slots: ReadonlyMap<string, readonly string[]>;
}>;

export const EMPTY_NAMESPACE: NamespaceState = {
  links: new Map(),
  addresses: new Set(),
  routes: new Map(),
  neighbours: new Map(),
  forwarding: new Map(),
  rules: new Set(),
  table: undefined,
};
