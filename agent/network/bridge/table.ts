import { formatCidr, parseCidr } from '../../../shared/model/network/cidr.ts';
import type { StaleFlow } from '../kernel/diff.ts';
import type { TableState } from '../kernel/state.ts';
import { shape } from '../kernel/tables.ts';
import { BRIDGE_TABLE } from '../model/names.ts';
import type { GatewayMode } from './options.ts';
import type { PublishedPort } from './types.ts';

/** The address families of the bridge rules. The IPv6 version of an nftables set has the suffix 6 in its name. */
const FAMILIES = [
  { version: 4, suffix: '', ip: 'ip', icmp: 'icmp' },
  { version: 6, suffix: '6', ip: 'ip6', icmp: 'ipv6-icmp' },
] as const;

/** Builds rules for each address family. `exposed` matches packets for a published port at the container's own address. */
function perFamily(
  rules: (parts: Readonly<{ suffix: string; icmp: string; exposed: string }>) => string[],
): string[] {
  return FAMILIES.flatMap(({ version, suffix, ip, icmp }) =>
    rules({ suffix, icmp, exposed: `${ip} daddr . meta l4proto . th dport @exposed${suffix}` }).map(
      (rule) => `meta nfproto ipv${version} ${rule}`,
    ),
  );
}

/**
 * The nftables rules for all bridges on this host. Per-network data is stored in the sets. By default, a network is
 * reachable from outside only through published ports, and an internal network is not reachable at all. Egress is
 * masqueraded with the host's address.
 */
export const BRIDGE_SHAPE = shape(
  BRIDGE_TABLE,
  [
    // `any` maps ports that are published on all host addresses, and `one` maps ports that are published on a single
    // address.
    'map any { type inet_proto . inet_service : ipv4_addr . inet_service; }',
    'map any6 { type inet_proto . inet_service : ipv6_addr . inet_service; }',
    'map one { type ipv4_addr . inet_proto . inet_service : ipv4_addr . inet_service; }',
    'map one6 { type ipv6_addr . inet_proto . inet_service : ipv6_addr . inet_service; }',
    'set bridges { type ifname; }',
    'set loops { type ifname . ifname; }',
    'set internal { type ifname; }',
    'set subnets { type ipv4_addr; flags interval; }',
    'set subnets6 { type ipv6_addr; flags interval; }',
    'set egress { type ipv4_addr; flags interval; }',
    'set egress6 { type ipv6_addr; flags interval; }',
    // These sets allow access to containers at their own addresses (direct routing). One lists the bridges that allow
    // it from all interfaces, and the other lists pairs of a trusted interface and a bridge.
    'set direct { type ifname; }',
    'set trusted { type ifname . ifname; }',
    ...FAMILIES.flatMap(({ version, suffix }) => [
      `set exposed${suffix} { type ipv${version}_addr . inet_proto . inet_service; }`,
      `set routed${suffix} { type ifname; }`,
      `set unprotected${suffix} { type ifname; }`,
      `set isolated${suffix} { type ifname; }`,
    ]),
  ],
  [
    {
      name: 'published',
      rules: [
        'dnat ip to ip daddr . ip protocol . th dport map @one',
        'dnat ip to ip protocol . th dport map @any',
        'dnat ip6 to ip6 daddr . meta l4proto . th dport map @one6',
        'meta nfproto ipv6 dnat ip6 to meta l4proto . th dport map @any6',
      ],
    },
    {
      name: 'pre',
      // This priority puts the chain before the rules for cluster services. A service that is created later can publish
      // the same port on this host, and the container must keep the port.
      hook: 'type nat hook prerouting priority -101',
      rules: [
        // A container must not reach ports that are published only on the host's 127.0.0.1. For the container, that
        // address means its own loopback interface.
        'iifname @bridges ip daddr 127.0.0.0/8 return',
        'fib daddr type local jump published',
      ],
    },
    {
      name: 'out',
      hook: 'type nat hook output priority -101',
      // The kernel does not route packets from ::1 beyond `lo`, so skip NAT for them. shoald relays these connections
      // through the socket that reserves the port.
      rules: ['ip6 daddr ::1 return', 'fib daddr type local jump published'],
    },
    {
      name: 'post',
      hook: 'type nat hook postrouting priority 100',
      rules: [
        // Masquerade if the reply would bypass this host or would be indistinguishable from the host's own traffic.
        'oifname @bridges ip saddr 127.0.0.0/8 masquerade',
        // Identify containers by source address, because a packet that stays on its bridge has no input interface in
        // postrouting.
        'oifname @bridges ip saddr @subnets ct status dnat masquerade',
        'oifname @bridges ip6 saddr @subnets6 ct status dnat masquerade',
        'oifname != @bridges ip saddr @egress masquerade',
        'oifname != @bridges ip6 saddr @egress6 masquerade',
      ],
    },
    {
      name: 'transit',
      hook: 'type filter hook forward priority 0',
      rules: [
        // Drop packets that another machine sends to 127.0.0.1 through this host. The host's own connections never
        // reach the forward hook. loopback0 is exempt, because it is the Windows side of WSL 2 with mirrored
        // networking.
        'oifname @bridges iifname != "loopback0" ct direction original ct original ip daddr 127.0.0.0/8 drop',
        'ct state established,related accept',
        // Accept traffic between containers on the same bridge, which reaches this chain if the kernel passes bridged
        // packets to netfilter.
        'iifname . oifname @loops accept',
        'iifname @internal drop',
        'oifname @internal drop',
        'oifname @bridges ct status dnat accept',
        ...perFamily(({ suffix, icmp, exposed }) => [
          `oifname @routed${suffix} meta l4proto ${icmp} accept`,
          `oifname @routed${suffix} ${exposed} accept`,
        ]),
        'iifname @bridges oifname @bridges drop',
        ...perFamily(({ suffix, exposed }) => [
          `oifname @unprotected${suffix} accept`,
          `oifname @direct ${exposed} accept`,
          `iifname . oifname @trusted ${exposed} accept`,
        ]),
        'oifname @bridges drop',
      ],
    },
    {
      name: 'in',
      hook: 'type filter hook input priority 0',
      rules: [
        'iifname @bridges ct direction original ip daddr 127.0.0.0/8 drop',
        'iifname @isolated meta nfproto ipv4 drop',
        'iifname @isolated6 meta nfproto ipv6 drop',
      ],
    },
  ],
  'inet',
);

/** The properties of a bridge network that the nftables rules depend on. */
export type BridgeFacts = Readonly<{
  name: string;
  internal: boolean;
  subnets: readonly string[];
  /** Whether egress traffic is masqueraded with the host's address. */
  masquerade: boolean;
  gatewayModes: Readonly<Record<4 | 6, GatewayMode>>;
  trustedInterfaces: readonly string[];
  allowDirectRouting: boolean;
}>;

/** A published port. `address` is the container's address in the same family as `hostAddress`. */
export type PortFacts = PublishedPort & Readonly<{ address: string; bridge: string }>;

export const ALL_ADDRESSES = ['0.0.0.0', '::'];

export function bridgeTable(
  bridges: readonly BridgeFacts[],
  ports: readonly PortFacts[],
): TableState {
  const published = new Map(PORT_MAPS.map((name) => [name, new Map<string, string>()]));
  for (const { protocol, published: port, target, hostAddress, address } of ports) {
    if (port === 0) continue;
    const key = `${protocol} . ${port}`;
    const isAny = ALL_ADDRESSES.includes(hostAddress);
    const map = `${isAny ? 'any' : 'one'}${isIpv6(address) ? '6' : ''}`;
    published.get(map)?.set(isAny ? key : `${hostAddress} . ${key}`, `${address} . ${target}`);
  }
  const subnets = (wanted: readonly BridgeFacts[], six: boolean) =>
    new Map(
      wanted
        .flatMap((bridge) => bridge.subnets.map(canonical))
        .filter((subnet) => isIpv6(subnet) === six)
        .map((subnet) => [subnet, '']),
    );
  const masqueraded = (version: 4 | 6) =>
    bridges.filter((bridge) => bridge.masquerade && bridge.gatewayModes[version] !== 'routed');
  return {
    fingerprint: BRIDGE_SHAPE.fingerprint,
    sets: new Map([
      ...published,
      ['bridges', names(bridges)],
      ['loops', new Map(bridges.map(({ name }) => [`${name} . ${name}`, '']))],
      ['internal', names(bridges.filter(({ internal }) => internal))],
      ['subnets', subnets(bridges, false)],
      ['subnets6', subnets(bridges, true)],
      ['egress', subnets(masqueraded(4), false)],
      ['egress6', subnets(masqueraded(6), true)],
      ...directRoutingSets(bridges, ports),
    ]),
    slots: new Map(),
  };
}

function directRoutingSets(
  bridges: readonly BridgeFacts[],
  ports: readonly PortFacts[],
): [string, Map<string, string>][] {
  const trusted = bridges.flatMap(({ name, trustedInterfaces }) =>
    trustedInterfaces.map((link) => `${link} . ${name}`),
  );
  return [
    ['direct', names(bridges.filter(({ allowDirectRouting }) => allowDirectRouting))],
    ['trusted', setOf(trusted)],
    ...FAMILIES.flatMap(({ version, suffix }): [string, Map<string, string>][] => {
      const inMode = (mode: GatewayMode) =>
        names(bridges.filter(({ gatewayModes }) => gatewayModes[version] === mode));
      const routable = names(
        bridges.filter(
          ({ allowDirectRouting, trustedInterfaces, gatewayModes }) =>
            allowDirectRouting ||
            trustedInterfaces.length > 0 ||
            gatewayModes[version] === 'routed',
        ),
      );
      const exposed = ports
        .filter(
          ({ address, bridge }) => routable.has(bridge) && isIpv6(address) === (version === 6),
        )
        .map(({ address, protocol, target }) => `${address} . ${protocol} . ${target}`);
      return [
        [`exposed${suffix}`, setOf(exposed)],
        [`routed${suffix}`, inMode('routed')],
        [`unprotected${suffix}`, inMode('nat-unprotected')],
        [`isolated${suffix}`, inMode('isolated')],
      ];
    }),
  ];
}

function names(bridges: readonly BridgeFacts[]): Map<string, string> {
  return setOf(bridges.map(({ name }) => name));
}

function setOf(elements: readonly string[]): Map<string, string> {
  return new Map(elements.map((element) => [element, '']));
}

const PORT_MAPS = ['any', 'any6', 'one', 'one6'];

/** Returns the published ports that forward to any of these addresses. */
export function publishedTo(
  table: TableState | undefined,
  addresses: ReadonlySet<string>,
): PublishedPort[] {
  return PORT_MAPS.flatMap((map) =>
    [...(table?.sets.get(map) ?? [])].flatMap(([key, value]) => {
      const [address = '', target] = value.split(' . ');
      if (!addresses.has(address)) return [];
      const all = map.endsWith('6') ? '::' : '0.0.0.0';
      const [published, protocol, hostAddress = all] = key.split(' . ').reverse();
      return [
        {
          protocol: protocol as PublishedPort['protocol'],
          published: Number(published),
          target: Number(target),
          hostAddress,
        },
      ];
    }),
  );
}

/**
 * Returns the UDP flows whose conntrack entries must be deleted. While the client keeps sending, such a flow would keep
 * going to a removed container, or to the host itself if it started before the port was published.
 */
export function staleUdpFlows(before: TableState | undefined, now: TableState): StaleFlow[] {
  return PORT_MAPS.flatMap((map) => {
    const old = before?.sets.get(map) ?? new Map<string, string>();
    const next = now.sets.get(map) ?? new Map<string, string>();
    return [...new Set([...old.keys(), ...next.keys()])].flatMap((key) => {
      const port = /udp \. \d+$/.exec(key)?.[0];
      if (port === undefined || old.get(key) === next.get(key)) return [];
      return [
        { key: port, backend: old.get(key) ?? '', ...(map.endsWith('6') && { isIpv6: true }) },
      ];
    });
  });
}

function isIpv6(address: string): boolean {
  return address.includes(':');
}

/** Formats a subnet in the way that the kernel lists it. */
function canonical(subnet: string): string {
  const cidr = parseCidr(subnet);
  return cidr === undefined ? subnet : formatCidr(cidr);
}
