import { type Family, IPV4 } from './family.ts';
import { hash32 } from './hash.ts';
import { legacyChains, legacySets } from './legacy-flows.ts';
import {
  CONTAINER_LINK_PREFIX,
  GATEWAY_LINK,
  HOST_LINK_PREFIX,
  HOST_MARK,
  HOST_TABLE,
  NETWORK_LINK_PREFIX,
  NETWORK_TABLE,
  PROBE_PORT,
  VXLAN_LINK,
} from './names.ts';
import { policyChain, policySets } from './policies.ts';
import { SLOT_COUNTS } from './slots.ts';
import {
  countChain,
  countedSets,
  HELD_PORTS_SETS,
  heldAddressesSets,
  holdPorts,
  leaveHeldUntracked,
  newConnection,
  refuseOrHold,
} from './traffic-rules.ts';

/** The fixed part of an nft table: what is in its sets and maps changes, this does not. */
export type TableShape = Readonly<{
  family: 'ip' | 'ip6' | 'inet';
  name: string;
  /** Declarations of sets and maps. */
  declarations: readonly string[];
  chains: readonly Readonly<{ name: string; hook?: string; rules: readonly string[] }>[];
  fingerprint: number;
}>;

const SEED = 'seed 0x5eed';
/**
 * The type of a slot's number. Not the hash itself: nft 1.0.6 reads that, but crashes when anybody lists the table.
 */
const NUMBER = 'numgen inc mod 16';
const DNAT_FLOWS = 'ct status dnat';

/** Conntrack mark of a connection from a task to an outside address that lies in the ingress subnet. */
const OUTBOUND_MARK = 2;
const FROM_HOST = `iifname "${GATEWAY_LINK}"`;
const TO_HOST = `oifname "${GATEWAY_LINK}"`;
const FROM_TASK = `iifname "${CONTAINER_LINK_PREFIX}*"`;

/** Slot tables exist for virtual addresses and, on the ingress network, for published ports. */
export type SlotKind = 'vip' | 'port';

/** Chain, and map, of a slot table: `s64` looks into `m64`, and `ps64` into `pm64`. */
export function slotChain(count: number, kind: SlotKind = 'vip'): string {
  return `${kind === 'port' ? 'p' : ''}s${count}`;
}
export function slotMap(count: number, kind: SlotKind = 'vip'): string {
  return `${kind === 'port' ? 'p' : ''}m${count}`;
}

/**
 * Returns the table of a network's namespace. It translates VIPs and published ports to backends, and outbound traffic to the
 * network's NAT address. Replies are routed by mark, because a client's address may lie in the network's own subnet.
 *
 * The slot is a hash of the flow and not a random number: a flow whose conntrack entry was lost then mostly
 * finds its back-end again.
 */
export function networkTable(kind: {
  internal: boolean;
  ingress: boolean;
  /** Some service there takes connections of certain others only. */
  guarded?: boolean;
  family?: Family;
}): TableShape {
  const { family = IPV4, guarded = false, ingress } = kind;
  const { ip, addressType, icmp, protocol, hostInner } = family;
  // Two addresses of IPv6 and the map's key are more than nft 1.0.6 has registers for.
  const service = family.version === 4 ? 'ip daddr' : 'th dport';
  const hash = (count: number) =>
    `${ip} daddr . jhash ${ip} saddr . th sport . ${service} mod ${count} ${SEED}`;
  const published = `${FROM_HOST} fib daddr type local`;
  const markReplies = `ct direction reply ct mark != { 0, ${OUTBOUND_MARK} } meta mark set ct mark`;
  return shape(
    NETWORK_TABLE,
    [
      ...SLOT_COUNTS.map(
        (n) => `map ${slotMap(n)} { typeof ${ip} daddr . ${NUMBER} : ${ip} daddr; }`,
      ),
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
    ],
    [
      ...SLOT_COUNTS.map((n) => ({
        name: slotChain(n),
        rules: [`dnat to ${hash(n)} map @${slotMap(n)}`],
      })),
      {
        name: 'refuse',
        rules: [
          'meta l4proto tcp reject with tcp reset',
          `reject with ${icmp} type port-unreachable`,
        ],
      },
      ...(ingress ? ingressChains(family) : []),
      {
        // Before dstnat, which cannot reject, and after conntrack, so that draining flows live on.
        name: 'guard',
        hook: 'type filter hook prerouting priority -150',
        rules: [
          // Where no setting of the kernel does it: a container sends with its own address.
          ...(family.version === 6 ? [`${FROM_TASK} fib saddr . iif oif missing drop`] : []),
          `${FROM_HOST} ct direction original ct mark set ${HOST_MARK}`,
          markReplies,
          ...(ingress ? ingressGuards(family, published) : []),
          ...refuseOrHold('refuse', family),
        ],
      },
      // ICMP errors of this namespace, such as "fragmentation needed", follow the replies.
      { name: 'errors', hook: 'type route hook output priority -150', rules: [markReplies] },
      {
        name: 'pre',
        hook: 'type nat hook prerouting priority -100',
        rules: [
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
          newConnection(family),
          // A task drops packets from its own addresses, which an outside client may have too.
          `ct mark != 0 ${ip} saddr . ${ip} daddr @hairpin snat to ${hostInner}`,
          // A UDP server would send its reply into its other network.
          `ct mark != 0 meta l4proto udp oifname "${CONTAINER_LINK_PREFIX}*" ${ip} saddr @othersubnets snat to ${hostInner}`,
          // A task that reaches itself through a VIP sees the VIP as its client: its own address would be answered
          // inside, and one out of the network's subnet by another interface.
          `${ip} saddr . ${ip} daddr @hairpin snat to ct original ${ip} daddr`,
        ],
      },
      countChain(family),
      ...(guarded ? [policyChain(family, 'refuse')] : []),
      {
        name: 'transit',
        hook: 'type filter hook forward priority 0',
        rules: [
          // Invalid packets are not translated, and would reach the host with a task's address.
          `${TO_HOST} ct state invalid drop`,
          ...(ingress ? [rejectWithoutTask(family)] : []),
          ...(kind.internal ? [`${TO_HOST} ct state new drop`] : []),
        ],
      },
    ],
    ip,
  );
}

function portsMap({ addressType }: Family): string {
  return `map ports { type inet_proto . inet_service : ${addressType} . inet_service; }`;
}

function ingressSets({ ip, addressType, protocol }: Family): string[] {
  return [
    ...SLOT_COUNTS.map(
      (n) =>
        `map ${slotMap(n, 'port')} { typeof ${protocol} . th dport . ${NUMBER} : ${ip} daddr . th dport; }`,
    ),
    'map pub { type inet_proto . inet_service : verdict; }',
    'set held { type inet_proto . inet_service; }',
    `set targets { type ${addressType} . inet_proto . inet_service; }`,
  ];
}

function ingressChains(family: Family): TableShape['chains'] {
  const { ip, protocol } = family;
  const hash = (count: number) =>
    `${protocol} . th dport . jhash ${ip} saddr . th sport . th dport mod ${count} ${SEED}`;
  return [
    ...SLOT_COUNTS.map((n) => ({
      name: slotChain(n, 'port'),
      rules: [`dnat ${ip} to ${hash(n)} map @${slotMap(n, 'port')}`],
    })),
    apartByHost(),
    {
      // Nobody chooses to be on the ingress network, so its subnet must not hide the site's servers from a task.
      name: 'outside',
      rules: [
        `${ip} daddr . ${protocol} . th dport @targets return`,
        `tcp dport ${PROBE_PORT} return`,
        `ct mark set ${OUTBOUND_MARK}`,
      ],
    },
  ];
}

function ingressGuards({ ip, protocol }: Family, published: string): string[] {
  return [
    // With each packet, not the first only: a client's next flow from the same port may come by another host.
    `iifname "${VXLAN_LINK}" ct direction original ct mark set ether saddr map @vtep`,
    `${FROM_TASK} ct state new ${ip} daddr @subnets jump outside`,
    `ct mark ${OUTBOUND_MARK} ct direction original meta mark set ${HOST_MARK} accept`,
    // The host holds the clients of this port, but its table is updated after this one.
    `ct state new ${protocol} . th dport @held ${published} drop`,
  ];
}

/**
 * Replaces the `unreachable` route that other networks have for their subnet. With that route, the kernel could not send
 * ICMP errors to clients whose address lies in the subnet.
 */
function rejectWithoutTask({ ip, icmp, version }: Family): string {
  const type = version === 4 ? 'host-unreachable' : 'addr-unreachable';
  return `${TO_HOST} ${ip} daddr @subnets meta mark != ${HOST_MARK} reject with ${icmp} type ${type}`;
}

/**
 * Two flows of one client may differ in nothing but the host that was asked: Linux gives connections to several
 * addresses the same port, and what comes from 127.0.0.1 has the same address on all hosts. To conntrack they are
 * one flow, whose answers would all go by the host that was asked last. So each host's flows are tracked apart, in
 * their first direction only: in the other they meet, and the second gets another port towards the task.
 */
function apartByHost(): TableShape['chains'][number] {
  return {
    name: 'apart',
    hook: 'type filter hook prerouting priority -300', // before conntrack
    rules: [
      `iifname "${VXLAN_LINK}" ct original zone set jhash ether saddr mod 65535 ${SEED} offset 1`,
    ],
  };
}

/**
 * Returns the table of the host's own namespace. It forwards published ports to the NAT address of a network, or to a task without
 * networks, and masquerades egress. Only published ports and replies enter a network. Internal networks never leave the host.
 * VXLAN packets are accepted only from the cluster's hosts.
 */
export function hostTable(kind: { dataPathPort: number; family?: Family }): TableShape {
  const { family = IPV4 } = kind;
  const { ip, addressType, protocol, hostInner, loopback } = family;
  // The hosts talk to each other by IPv4.
  const isUnderlay = family.version === 4;
  const ours = `"${HOST_LINK_PREFIX}*"`;
  const toInner = `snat to ${hostInner}`;
  return shape(
    HOST_TABLE,
    [
      portsMap(family),
      ...(isUnderlay ? ['set nodes { type ipv4_addr; }'] : []),
      `set egress { type ${addressType}; flags interval; }`,
      'set loops { type ifname . ifname; }',
      'set closed { type ifname; }',
      ...HELD_PORTS_SETS,
      ...countedSets(family),
      ...legacySets(family),
    ],
    [
      ...legacyChains(family),
      // Tunnelled packets are tracked inside: outside, every flow would cost one entry on each side.
      ...(isUnderlay
        ? [
            {
              name: 'rawin',
              hook: 'type filter hook prerouting priority -300',
              rules: [
                // These links have route_localnet, which turns off the kernel's own check.
                `iifname ${ours} ip saddr ${loopback} drop`,
                `udp dport ${kind.dataPathPort} notrack`,
              ],
            },
          ]
        : []),
      {
        name: 'rawout',
        hook: 'type filter hook output priority -300',
        rules: [
          ...(isUnderlay ? [`udp dport ${kind.dataPathPort} notrack`] : []),
          ...leaveHeldUntracked(family),
        ],
      },
      holdPorts(family),
      countChain(family),
      { name: 'published', rules: [`dnat ${ip} to ${protocol} . th dport map @ports`] },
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
          // Where the answer would not come by this host, or could not be told from the host's own.
          `oifname ${ours} ${ip} saddr ${loopback} ${toInner}`,
          // A NAT address means nothing on the host of the backend.
          `iifname "${NETWORK_LINK_PREFIX}*" oifname ${ours} ${DNAT_FLOWS} ${toInner}`,
          `iifname . oifname @loops ${DNAT_FLOWS} ${toInner}`,
          `oifname @closed ${DNAT_FLOWS} ${toInner}`,
          // A UDP server that shares another network with the client would answer by that one.
          `${protocol} udp iifname ${ours} oifname ${ours} ${DNAT_FLOWS} ${toInner}`,
          `iifname ${ours} oifname != ${ours} ${ip} saddr @egress masquerade`,
        ],
      },
      {
        name: 'transit',
        hook: 'type filter hook forward priority 0',
        rules: [
          `iifname ${ours} ct state invalid drop`,
          `oifname ${ours} ct state invalid,untracked drop`,
          `oifname ${ours} ct state new ct status ! dnat drop`,
          `iifname ${ours} oifname != ${ours} ${ip} saddr != @egress drop`,
        ],
      },
      {
        name: 'in',
        hook: 'type filter hook input priority 0',
        rules: [
          ...(isUnderlay ? [`udp dport ${kind.dataPathPort} ip saddr != @nodes drop`] : []),
          `iifname ${ours} ct direction original ${ip} daddr ${loopback} drop`,
          `iifname != ${ours} iifname != "lo" ${ip} daddr ${hostInner} drop`,
        ],
      },
    ],
    ip,
  );
}

/** `gen` holds the fingerprint and the revision. */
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

/** Rules in all chains: a kernel's table with another number was changed by hand. */
export function ruleCount(table: TableShape): number {
  return table.chains.reduce((sum, { rules }) => sum + rules.length, 0);
}

/** The table without elements, in place of whatever has its name: one transaction with what follows it. */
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
