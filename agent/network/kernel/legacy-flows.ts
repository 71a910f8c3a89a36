import type { Network } from '../../../shared/gen/shoal/v1/objects.ts';
import { type Cidr, cidrContains } from '../../../shared/model/network/cidr.ts';
import { subnetsOf } from '../model/facts.ts';
import { type Family, familiesOf } from '../model/family.ts';
import { NETWORK_LINK_PREFIX } from '../model/names.ts';
import type { Connection } from './conntrack.ts';
import type { NamespaceState } from './state.ts';

// Earlier versions routed overlay subnets in the host's main table. The conntrack entries of connections from that time contain
// task addresses, and their translation cannot be changed. When a host is converted, these connections get a mark and the routes
// move to a table that only marked packets use. The table stays until the network leaves the host or the host reboots.

export const LEGACY_TABLE = 21335;
/** Bit in the conntrack mark. */
export const LEGACY_FLOW_BIT = 0x2000;
/** Compared as a whole: VXLAN packets of the ingress network carry the address of a peer as their mark. */
const PACKET_MARK = '0x53';
/** Directly before the main table, so that other policy rules keep their precedence. */
export const LEGACY_RULE = `pref 32765 fwmark ${PACKET_MARK} lookup ${LEGACY_TABLE}`;
/** Set of the UDP ports and their backends. No rule uses it: it lets `diff` find the flows to cut when a backend is removed. */
export const LEGACY_BACKENDS = 'legacybackends';

/** Reports whether the host's nft table was written by a version that routed overlay subnets. */
export function hasLegacyTable({ table }: NamespaceState): boolean {
  return table?.sets.has('pub') === true;
}

/** Reports whether one of the host's routing tables has a route to a subnet of the network. */
export function isRoutedIn(
  table: 'main' | typeof LEGACY_TABLE,
  { routes }: NamespaceState,
  network: Network,
): boolean {
  return familiesOf(network).some(({ version }) =>
    subnetsOf(network, version).some((subnet) => routes.has(`${table} ${subnet}`)),
  );
}

/** Returns the subnets whose routes move from the main table to the legacy table. */
export function movedSubnets(actual: NamespaceState, desired: NamespaceState): string[] {
  const prefix = `${LEGACY_TABLE} `;
  return [...desired.routes.keys()]
    .filter((key) => key.startsWith(prefix))
    .map((key) => key.slice(prefix.length))
    .filter((subnet) => actual.routes.has(`main ${subnet}`));
}

/**
 * Reports whether a connection depends on the route to one of the subnets. UDP that the host addresses directly does not count:
 * it is meant for a server that the subnet has hidden, and its flow might never end.
 */
export function isLegacyConnection(
  { isTcp, source, destination, replySource }: Connection,
  subnets: readonly Cidr[],
): boolean {
  const isInbound = isTcp || replySource.value !== destination.value;
  return subnets.some(
    (subnet) => cidrContains(subnet, source) || (isInbound && cidrContains(subnet, replySource)),
  );
}

export function legacySets({ addressType }: Family): string[] {
  return [
    `set legacy { type ${addressType}; flags interval; }`,
    `set ${LEGACY_BACKENDS} { type inet_proto . inet_service . ${addressType} . inet_service; }`,
  ];
}

/** Chains of the host's table that mark the packets of legacy connections. */
export function legacyChains({ ip }: Family) {
  const marking = ['original', 'reply'].map(
    (direction) =>
      `ct mark & ${LEGACY_FLOW_BIT} != 0 ct ${direction} ${ip} saddr @legacy meta mark set ${PACKET_MARK}`,
  );
  return [
    {
      name: 'legacyin',
      hook: 'type filter hook prerouting priority -140',
      rules: [
        // The network's namespace does not translate a flow that it tracked before the conversion.
        `iifname "${NETWORK_LINK_PREFIX}*" ct state new ${ip} saddr @legacy ct mark set ct mark | ${LEGACY_FLOW_BIT}`,
        ...marking,
      ],
    },
    { name: 'legacyout', hook: 'type route hook output priority -140', rules: marking },
  ];
}
