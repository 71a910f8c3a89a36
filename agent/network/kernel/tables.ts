import { PROBE_UDP_LENGTH } from '../../../shared/model/network/overlay-probe.ts';
import { type Family, IPV4 } from '../model/family.ts';
import { hash32 } from '../model/hash.ts';
import {
  BACKLOG_PORT,
  CONTAINER_LINK_PREFIX,
  containerLink,
  GATEWAY_LINK,
  HOST_LINK_PREFIX,
  HOST_MARK,
  HOST_TABLE,
  NETWORK_LINK_PREFIX,
  NETWORK_TABLE,
  OUTBOUND_MARK,
  PROBE_PORT,
  PROXY_TASK_ID,
  VXLAN_LINK,
} from '../model/names.ts';
import { CALL_RULES } from './call-rules.ts';
import { POLICY_CHAIN, policyChain, policySets } from './policies.ts';
import { hashRanges, slotModuli } from './slots.ts';
import type { TableState } from './state.ts';
import {
  countedSets,
  countHeldLoopback,
  countWrites,
  HELD_PORTS_SETS,
  heldAddressesSets,
  holdPorts,
  leaveHeldUntracked,
  newConnection,
  OPENING_PACKETS,
  rejectOrHold,
  skipProbes,
} from './traffic-rules.ts';

/** The fixed part of an nftables table, which is everything except the elements of its sets and maps. */
export type TableShape = Readonly<{
  family: 'ip' | 'ip6' | 'inet';
  name: string;
  /** Declarations of sets and maps. */
  declarations: readonly string[];
  chains: readonly Readonly<{ name: string; hook?: string; rules: readonly string[] }>[];
  fingerprint: number;
}>;

const SEED = 0x5eed;
/**
 * Placeholder expression that declares the type of a slot number. nft 1.0.6 accepts the real hash expression here, but
 * then crashes when the table is listed.
 */
const SLOT_NUMBER = 'numgen inc mod 16';
const DNAT_FLOWS = 'ct status dnat';

const FROM_HOST = `iifname "${GATEWAY_LINK}"`;
const TO_HOST = `oifname "${GATEWAY_LINK}"`;
const FROM_TASK = `iifname "${CONTAINER_LINK_PREFIX}*"`;
const FROM_PROXY = `iifname "${containerLink(PROXY_TASK_ID)}"`;

/** Load-balancing slot tables exist for VIPs and, on the ingress network, for published ports. */
export type SlotKind = 'vip' | 'port';

/** The names of the maps that contain the slot tables. */
export const SLOT_MAPS = { vip: 'slots', port: 'pslots' } as const;

/** The host's map of the ports that are published on one address, with keys such as `tcp . 80 . 127.0.0.1`. */
export const ADDRESS_PORTS = 'addrports';

/** Returns the entries of the maps `ports` and `ADDRESS_PORTS`, with keys such as `tcp . 80`. */
export function forwardedPorts(table: TableState | undefined): (readonly [string, string])[] {
  const withoutAddress = [...(table?.sets.get(ADDRESS_PORTS) ?? [])].map(
    ([key, target]) => [key.slice(0, key.lastIndexOf(' . ')), target] as const,
  );
  return [...(table?.sets.get('ports') ?? []), ...withoutAddress];
}

/** Reports whether a map contains slot tables. */
export function isSlotMap(name: string): boolean {
  return name === SLOT_MAPS.vip || name === SLOT_MAPS.port;
}

/** Returns the name of the chain that selects a slot within a hash range. */
export function slotChain(range: number, kind: SlotKind): string {
  return `${kind === 'port' ? 'p' : ''}s${range}`;
}

/** Returns a chain for each hash range. `rule` receives the modulus and seed of a hash. */
function slotChains(
  kind: SlotKind,
  ranges: readonly number[],
  rule: (parameters: string) => string,
): TableShape['chains'] {
  return ranges.map((range) => ({
    name: slotChain(range, kind),
    rules: slotModuli(range).map((modulus, index) => rule(`mod ${modulus} seed ${SEED + index}`)),
  }));
}

/**
 * Returns the table of a network's namespace. It translates VIPs and published ports to backends, and outbound traffic
 * to the network's NAT address. Replies are routed by mark, because a client's address may lie in the network's own
 * subnet.
 *
 * The slot is a hash of the flow rather than a random number, so a flow that loses its conntrack entry usually reaches
 * the same backend.
 */
export function networkTable(kind: {
  internal: boolean;
  ingress: boolean;
  /** Whether any service on the network has a network policy. */
  guarded?: boolean;
  /** Whether the HTTP proxy is attached for internal routes. */
  proxied?: boolean;
  /** See `maxHashRange` in `slots.ts`. */
  maxHashRange?: number;
  family?: Family;
}): TableShape {
  const { family = IPV4, guarded = false, ingress } = kind;
  const { ip, addressType, icmp, protocol, hostInner } = family;
  const ranges = hashRanges(kind.maxHashRange);
  const calls = kind.proxied ? CALL_RULES : undefined;
  // nft 1.0.6 does not have enough registers for two IPv6 addresses plus the map key, so IPv6 hashes the port instead.
  const service = family.version === 4 ? 'ip daddr' : 'th dport';
  const slot = `${ip} daddr . jhash ${ip} saddr . th sport . ${service}`;
  const published = `${FROM_HOST} fib daddr type local`;
  const markReplies = `ct mark != 0 ct direction reply ct mark != ${OUTBOUND_MARK} meta mark set ct mark accept`;
  return shape(
    NETWORK_TABLE,
    [
      `map ${SLOT_MAPS.vip} { typeof ${ip} daddr . ${SLOT_NUMBER} : ${ip} daddr; }`,
      `map svc { type ${addressType} : verdict; }`,
      `set empty { type ${addressType}; }`,
      `set hairpin { type ${addressType} . ${addressType}; }`,
      `set subnets { type ${addressType}; flags interval; }`,
      `set othersubnets { type ${addressType}; flags interval; }`,
      'map vtep { type ether_addr : mark; }',
      `map outbound { type ifname : ${addressType}; }`,
      portsMap(family),
      ...(ingress ? ingressSets(family) : []),
      ...heldAddressesSets(family),
      ...countedSets(family),
      ...(guarded ? policySets(family) : []),
      ...(calls?.declarations ?? []),
    ],
    [
      ...slotChains('vip', ranges, (hash) => `dnat to ${slot} ${hash} map @${SLOT_MAPS.vip}`),
      {
        name: 'refuse',
        rules: [
          'meta l4proto tcp reject with tcp reset',
          `reject with ${icmp} type port-unreachable`,
        ],
      },
      ...(ingress ? ingressChains(family, ranges) : []),
      {
        // This chain runs before dstnat, which cannot reject packets, and after conntrack, so that open connections to
        // draining tasks continue.
        name: 'guard',
        hook: 'type filter hook prerouting priority -150',
        rules: [
          // Prevent source address spoofing. IPv6 has no rp_filter sysctl that would do this.
          ...(family.version === 6 ? [`${FROM_TASK} fib saddr . iif oif missing drop`] : []),
          markReplies,
          `${FROM_HOST} ct direction original ct mark set ${HOST_MARK}`,
          ...(ingress ? INGRESS_MARKS : []),
          // The remaining rules apply only to new connections.
          'ct state established accept',
          ...(ingress ? dropHeldPorts(family, published) : []),
          ...(calls?.guard ?? []),
          ...rejectOrHold('refuse', family),
        ],
      },
      // Route ICMP errors that this namespace generates, such as "fragmentation needed", the same way as replies.
      { name: 'errors', hook: 'type route hook output priority -150', rules: [markReplies] },
      {
        name: 'pre',
        hook: 'type nat hook prerouting priority -100',
        rules: [
          ...(calls?.pre ?? []),
          ...(ingress && family.version === 4 ? fromProxyRules(family) : []),
          `${published} dnat ${ip} to ${protocol} . th dport map @ports`,
          ...(ingress ? [`${published} ${protocol} . th dport vmap @pub`] : []),
          `ct mark != ${OUTBOUND_MARK} ${ip} daddr vmap @svc`,
        ],
      },
      {
        name: 'post',
        hook: 'type nat hook postrouting priority 100',
        rules: [
          'snat to oifname map @outbound',
          ...(ingress ? skipProbes(family) : []),
          newConnection(family),
          // An outside client can have the same address as the task. Rewrite the source, because a task drops packets
          // that come from its own address.
          `ct mark != 0 ${ip} saddr . ${ip} daddr @hairpin snat to ${hostInner}`,
          // Rewrite the source if the client's address lies in the subnet of another network of the task. A UDP server
          // would otherwise send its reply into that network.
          `ct mark != 0 meta l4proto udp oifname "${CONTAINER_LINK_PREFIX}*" ${ip} saddr @othersubnets snat to ${hostInner}`,
          // A task that reaches itself through a VIP sees the VIP as the client. A reply to its own address would stay
          // inside the container, and a reply to an address outside the subnet would leave through another interface.
          `${ip} saddr . ${ip} daddr @hairpin snat to ct original ${ip} daddr`,
        ],
      },
      ...(guarded ? [policyChain(family, 'refuse')] : []),
      {
        name: 'transit',
        hook: 'type filter hook forward priority 0',
        rules: [
          // Invalid packets are not translated, and would reach the host with a task's address.
          `ct state invalid ${TO_HOST} drop`,
          ...(ingress ? [rejectWithoutTask(family)] : []),
          ...(kind.internal ? [`ct state new ${TO_HOST} drop`] : []),
          ...(calls?.transit ?? []),
          ...(guarded ? [`jump ${POLICY_CHAIN}`] : []),
          ...(ingress ? skipProbes(family) : []),
          ...countWrites(family),
        ],
      },
    ],
    ip,
  );
}

function portsMap({ addressType }: Family): string {
  return `map ports { type inet_proto . inet_service : ${addressType} . inet_service; }`;
}

function ingressSets({ ip, addressType, protocol, version }: Family): string[] {
  return [
    ...(version === 4 ? ['set routed { type ipv4_addr; }'] : []),
    `map ${SLOT_MAPS.port} { typeof ${protocol} . th dport . ${SLOT_NUMBER} : ${ip} daddr . th dport; }`,
    'map pub { type inet_proto . inet_service : verdict; }',
    'set held { type inet_proto . inet_service; }',
    `set inboundonly { type ${addressType}; }`,
    `set targets { type ${addressType} . inet_proto . inet_service; }`,
  ];
}

/** Lets the HTTP proxy connect only to the tasks of services with routes, and lets no task connect to the proxy. */
const proxyRules = ({ proxy }: Family) => [
  `${FROM_PROXY} meta l4proto tcp ip daddr @routed return`,
  `${FROM_PROXY} udp dport ${BACKLOG_PORT} ip daddr @routed return`,
  `${FROM_PROXY} goto refuse`,
  `ip daddr ${proxy} goto refuse`,
];

const fromProxyRules = ({ proxy, networkInner }: Family) => [
  // Tasks trust the headers of the HTTP proxy, so a client of a published port must not have its address.
  `${FROM_HOST} ip saddr ${proxy} drop`,
  // shoald answers the queries for the backlog of a local task.
  `udp dport ${BACKLOG_PORT} ip saddr ${proxy} ip daddr . ip daddr @hairpin dnat to ${networkInner}`,
];

function ingressChains(family: Family, ranges: readonly number[]): TableShape['chains'] {
  const { ip, protocol } = family;
  const slot = `${protocol} . th dport . jhash ${ip} saddr . th sport . th dport`;
  return [
    ...slotChains('port', ranges, (hash) => `dnat ${ip} to ${slot} ${hash} map @${SLOT_MAPS.port}`),
    peerZoneChain(),
    {
      // Marks traffic to ingress subnet addresses as outbound, unless it is for a service's target port. Tasks join the
      // ingress network implicitly, so its subnet must not hide external servers that use the same addresses.
      name: 'outside',
      rules: [
        ...(family.version === 4 ? proxyRules(family) : []),
        `${ip} daddr @subnets tcp dport ${PROBE_PORT} return`,
        `${ip} saddr @inboundonly goto refuse`,
        `${ip} daddr != @subnets return`,
        `${ip} daddr . ${protocol} . th dport @targets return`,
        `ct mark set ${OUTBOUND_MARK}`,
      ],
    },
  ];
}

/** The rules that set the marks of the ingress network. */
const INGRESS_MARKS = [
  // Record the peer host that sent the packet in the conntrack mark. Do that for every packet, because a client's
  // next flow from the same port may arrive through another host.
  `iifname "${VXLAN_LINK}" ct direction original ct mark set ether saddr map @vtep`,
  `ct state new ${FROM_TASK} jump outside`,
  `ct mark ${OUTBOUND_MARK} ct direction original meta mark set ${HOST_MARK} accept`,
];

/**
 * Returns the rules that drop new connections to a published port whose service has no task, so that clients
 * retransmit. The host's nftables table holds these connections, but it is updated after this network's table.
 * A packet of an earlier connection passes, and is answered with a reset.
 */
function dropHeldPorts({ protocol }: Family, published: string): string[] {
  return OPENING_PACKETS.map(
    (match) => `ct state new ${match} ${protocol} . th dport @held ${published} drop`,
  );
}

/**
 * Returns the rule that rejects packets to ingress subnet addresses that have no task. Other networks use an
 * `unreachable` route for this. On the ingress network, that route would keep the kernel from sending ICMP errors to
 * clients whose address lies in the subnet.
 */
function rejectWithoutTask({ ip, icmp, version }: Family): string {
  const type = version === 4 ? 'host-unreachable' : 'addr-unreachable';
  return `${TO_HOST} ${ip} daddr @subnets meta mark != ${HOST_MARK} reject with ${icmp} type ${type}`;
}

/**
 * Returns the chain that assigns a conntrack zone per peer host.
 *
 * Two flows can have identical addresses and ports, and differ only in the host that the client contacted. This happens
 * because Linux reuses a source port for different destinations, and because traffic from 127.0.0.1 gets the same
 * source address on every host. Without zones, conntrack would merge such flows and send all replies through the most
 * recent host.
 *
 * The zone applies only to the original direction. The flows still collide in the reply direction, so the second one
 * gets a different source port towards the task.
 */
function peerZoneChain(): TableShape['chains'][number] {
  return {
    name: 'apart',
    hook: 'type filter hook prerouting priority -300', // before conntrack
    rules: [
      `iifname "${VXLAN_LINK}" ct original zone set jhash ether saddr mod 65535 seed ${SEED} offset 1`,
    ],
  };
}

/**
 * Returns the table of the host's own namespace. It forwards published ports to the NAT address of a network, or to a task without
 * networks, and masquerades egress. Only published ports and replies enter a network. Internal networks never leave the host.
 * VXLAN packets are accepted only from the cluster's hosts.
 */
export function hostTable(kind: {
  dataPathPort: number;
  blocksEgress?: boolean;
  family?: Family;
}): TableShape {
  const { family = IPV4 } = kind;
  const { ip, addressType, protocol, hostInner, loopback } = family;
  // The underlay between hosts uses IPv4.
  const isUnderlay = family.version === 4;
  const ours = `"${HOST_LINK_PREFIX}*"`;
  const toInner = `snat to ${hostInner}`;
  return shape(
    HOST_TABLE,
    [
      portsMap(family),
      ...(isUnderlay
        ? [
            'set nodes { type ipv4_addr; }',
            `map ${ADDRESS_PORTS} { type inet_proto . inet_service . ipv4_addr : ipv4_addr . inet_service; }`,
          ]
        : []),
      `set egress { type ${addressType}; flags interval; }`,
      'set loops { type ifname . ifname; }',
      'set closed { type ifname; }',
      ...HELD_PORTS_SETS,
      ...countedSets(family),
    ],
    [
      // Tunneled packets are tracked in the network's namespace. Tracking the outer packets would cost each flow an
      // entry on both hosts.
      ...(isUnderlay
        ? [
            {
              name: 'rawin',
              hook: 'type filter hook prerouting priority -300',
              rules: [
                // Drop packets with a loopback source address. The kernel does not do that on Shoal's links, because
                // they have route_localnet set.
                `ip saddr ${loopback} iifname ${ours} drop`,
                `udp dport ${kind.dataPathPort} notrack`,
              ],
            },
          ]
        : []),
      {
        name: 'rawout',
        hook: 'type filter hook output priority -300',
        rules: [
          ...(isUnderlay ? [`udp dport ${kind.dataPathPort} notrack accept`] : []),
          ...leaveHeldUntracked(family),
          ...(isUnderlay ? countHeldLoopback(family) : []),
        ],
      },
      {
        name: 'guard',
        hook: 'type filter hook prerouting priority -140',
        rules: holdPorts(family),
      },
      {
        name: 'published',
        rules: [
          ...(isUnderlay
            ? [`dnat ip to ip protocol . th dport . ip daddr map @${ADDRESS_PORTS}`]
            : []),
          `dnat ${ip} to ${protocol} . th dport map @ports`,
        ],
      },
      {
        name: 'pre',
        hook: 'type nat hook prerouting priority -100',
        rules: [
          // Only the host itself can use published ports on a loopback address.
          `${ip} daddr != ${loopback} ${family.toThisHost} jump published`,
        ],
      },
      {
        name: 'out',
        hook: 'type nat hook output priority -100',
        rules: [`${family.toThisHost} jump published`],
      },
      {
        name: 'post',
        hook: 'type nat hook postrouting priority 100',
        rules: [
          newConnection(family),
          // Rewrite the source if the reply would bypass this host or would be indistinguishable from the host's own
          // traffic.
          `oifname ${ours} ${ip} saddr ${loopback} ${toInner}`,
          // Rewrite the source of traffic from one network to a published port. The network's NAT address exists only
          // on this host, so the backend's host could not reply to it.
          `iifname "${NETWORK_LINK_PREFIX}*" oifname ${ours} ${DNAT_FLOWS} ${toInner}`,
          `iifname . oifname @loops ${DNAT_FLOWS} ${toInner}`,
          `oifname @closed ${DNAT_FLOWS} ${toInner}`,
          // Rewrite the source of UDP between local containers. A server that shares another network with the client
          // would otherwise reply through that network.
          `${protocol} udp iifname ${ours} oifname ${ours} ${DNAT_FLOWS} ${toInner}`,
          `iifname ${ours} oifname != ${ours} ${ip} saddr @egress masquerade`,
        ],
      },
      {
        name: 'transit',
        hook: 'type filter hook forward priority 0',
        rules: [
          `ct state invalid iifname ${ours} drop`,
          `ct state invalid,untracked oifname ${ours} drop`,
          `ct state new oifname ${ours} ct status ! dnat drop`,
          ...(kind.blocksEgress
            ? [`iifname ${ours} oifname != ${ours} ct direction original reject`]
            : []),
          `iifname ${ours} oifname != ${ours} ${ip} saddr != @egress drop`,
          ...countWrites(family),
        ],
      },
      {
        name: 'in',
        hook: 'type filter hook input priority 0',
        rules: [
          // A probe can come from a manager that is not a peer of this host.
          ...(isUnderlay
            ? [
                `udp dport ${kind.dataPathPort} udp length != ${PROBE_UDP_LENGTH} ip saddr != @nodes drop`,
              ]
            : []),
          `${ip} daddr ${loopback} iifname ${ours} ct direction original drop`,
          `${ip} daddr ${hostInner} iifname != ${ours} iifname != "lo" drop`,
        ],
      },
    ],
    ip,
  );
}

/**
 * Builds the definition of an nftables table. Adds the map `gen`, which stores a hash of the definition and the applied
 * revision of the managers' network state.
 */
export function shape(
  name: string,
  declarations: readonly string[],
  chains: TableShape['chains'],
  family: TableShape['family'] = 'ip',
): TableShape {
  const all = [...declarations, 'map gen { type mark : mark; }'];
  return {
    family,
    name,
    declarations: all,
    chains,
    fingerprint: hash32(JSON.stringify([name, all, chains])),
  };
}

/** Returns the names of the sets and maps whose elements are listed in `TableState.sets`. */
export function setNames({ declarations }: TableShape): string[] {
  const names = declarations.map((declaration) => declaration.split(' ')[1] ?? '');
  return names.filter((name) => name !== 'gen' && !isSlotMap(name));
}

/** Returns the total number of rules. A different count in the kernel means that the table was modified externally. */
export function ruleCount(table: TableShape): number {
  return table.chains.reduce((sum, { rules }) => sum + rules.length, 0);
}

/**
 * Returns the nft script that replaces any existing table of this name with an empty one. Appended commands join the
 * same transaction.
 */
export function tableText(table: TableShape): string {
  const chains = table.chains.map(({ name, hook, rules }) => {
    const base = hook === undefined ? [] : [`    ${hook}; policy accept;`];
    return [`  chain ${name} {`, ...base, ...rules.map((rule) => `    ${rule}`), '  }'].join('\n');
  });
  const named = `table ${table.family} ${table.name}`;
  return [
    named,
    `delete ${named}`,
    `${named} {`,
    ...table.declarations.map((text) => `  ${text}`),
    ...chains,
    '}',
    '',
  ].join('\n');
}
