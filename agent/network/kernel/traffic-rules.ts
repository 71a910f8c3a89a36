import type { Family } from '../model/family.ts';
import { PROBE_SOURCE_PORTS } from '../model/names.ts';

// nftables rules that count traffic, and that make connections to a service without tasks wait ("hold" them) until a
// task starts. The rules use sets with per-element counters. Looking up a packet's address increments its counter, so
// one rule serves all tasks.

/** The traffic counters of a task. Each is the name of an nftables set of task addresses. */
export const TASK_COUNTERS = ['requests', 'replies', 'connections'] as const;
/**
 * Name of the set that counts connection attempts to services that have no tasks. It contains VIPs in a network's table
 * and published ports in the host's table.
 */
export const WAKEUP_SET = 'knocks';

export function countedSets({ addressType }: Family): string[] {
  return TASK_COUNTERS.map((name) => `set ${name} { type ${addressType}; counter; }`);
}
export function heldAddressesSets({ addressType }: Family): string[] {
  return [`set ${WAKEUP_SET} { type ${addressType}; counter; }`];
}
export const HELD_PORTS_SETS = [
  'set held { type inet_proto . inet_service; }',
  `set ${WAKEUP_SET} { type inet_proto . inet_service; counter; }`,
];

const TCP_PUSH = 'tcp flags & (psh | syn | rst) == psh';
const TCP_SYN = 'tcp flags & (fin | syn | rst | ack) == syn';
/** Matches of the packets that can open a connection. */
export const OPENING_PACKETS = [TCP_SYN, 'meta l4proto udp'];

/** Returns the rules that keep the probes of the HTTP proxy out of the counters. They must directly precede the counting rules. */
export function skipProbes({ version, proxy }: Family): string[] {
  const isProbe = `meta l4proto tcp ct original proto-src ${PROBE_SOURCE_PORTS} ct original ip saddr ${proxy}`;
  return version === 4 ? [`${isProbe} accept`] : [];
}

/**
 * Returns the rule that counts connections. It must be in a nat chain, which sees only the first packet of each
 * connection.
 */
export function newConnection({ ip }: Family): string {
  return `${ip} daddr @connections`;
}

/**
 * Returns the rules that count requests and replies, for the end of a forward chain. Each write ends with a PSH packet,
 * so these packets approximate the messages of a request-response protocol. The rules run after DNAT on the backend's
 * host, so each packet is counted once on any path.
 */
export function countWrites({ ip }: Family): string[] {
  return [
    `ct direction original ${TCP_PUSH} ${ip} daddr @requests`,
    `ct direction reply ${TCP_PUSH} ${ip} saddr @replies`,
  ];
}

/**
 * Returns the rules that reject or hold connections to VIPs without backends, for a filter chain before DNAT. A
 * connection is held by dropping its first packet, which the client retransmits after a second and again later. The
 * dropped packet leaves no conntrack entry, so a retransmission can reach a backend that has started since. A packet
 * that does not open a connection is always rejected.
 */
export function rejectOrHold(refuse: string, { ip }: Family): string[] {
  return [
    `${ip} daddr @empty ct state new ${TCP_SYN} ${ip} daddr @${WAKEUP_SET} drop`,
    `${ip} daddr @empty ct state new meta l4proto udp ${ip} daddr @${WAKEUP_SET} drop`,
    `${ip} daddr @empty ct state new goto ${refuse}`,
  ];
}

function toHeldPort({ protocol, toThisHost }: Family): string {
  return `${protocol} . th dport @held ${toThisHost}`;
}

/** Returns the rules that hold connections to published ports, like `rejectOrHold` does for VIPs. */
export function holdPorts(family: Family): string[] {
  const hold = `${toHeldPort(family)} ${family.protocol} . th dport @${WAKEUP_SET} drop`;
  return OPENING_PACKETS.map((match) => `ct state new,untracked ${match} ${hold}`);
}

/**
 * Returns rules that exempt traffic from conntrack if the host itself sends it to a published port whose service has no
 * tasks. A conntrack entry would send the retransmissions to the host instead of a task that starts later. The packet
 * itself is dropped when it comes back in through `lo`, because a drop in the output hook would return an error to the
 * sender.
 */
export function leaveHeldUntracked(family: Family): string[] {
  return [
    `${toHeldPort(family)} ${TCP_SYN} notrack`,
    `${toHeldPort(family)} meta l4proto udp notrack`,
  ];
}

/** Returns the rules that count connection attempts to held loopback ports, which are only in the set `WAKEUP_SET`. */
export function countHeldLoopback({ ip, loopback, protocol }: Family): string[] {
  const port = `${protocol} . th dport`;
  return OPENING_PACKETS.map(
    (match) => `${ip} daddr ${loopback} ${match} ${port} != @held ${port} @${WAKEUP_SET}`,
  );
}
