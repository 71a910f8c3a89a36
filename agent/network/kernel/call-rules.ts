// The nftables rules that pass the calls to internal routes to the HTTP proxy. A call keeps the virtual IP as its destination
// until it is in the proxy's namespace, so the network's policies apply to it and the proxy can identify the route.

import {
  CALL_MARK,
  CALLS_PORT,
  CALLS_TASK_PREFIX,
  CONTAINER_LINK_PREFIX,
  containerLink,
  NETWORK_TABLE,
} from '../model/names.ts';

const LINK = `"${containerLink(CALLS_TASK_PREFIX)}"`;

/** The name of the set with the virtual IPs and ports of the internal routes. */
export const DIVERTED_SET = 'diverted';

/** The parts of the IPv4 table of a network to which the proxy is attached. */
export const CALL_RULES = {
  declarations: [`set ${DIVERTED_SET} { type ipv4_addr . inet_service; }`],
  /** Precedes the rules for services without tasks, because the proxy holds these calls. */
  guard: [
    `ct state new iifname "${CONTAINER_LINK_PREFIX}*" ip daddr . tcp dport @${DIVERTED_SET} ct mark set ${CALL_MARK} accept`,
  ],
  /** Precedes the translation of virtual IPs. */
  pre: [`ct mark ${CALL_MARK} accept`],
  /** The proxy's link has the route for all addresses without a task, but carries only calls. */
  transit: [
    `ct state invalid oifname ${LINK} drop`,
    `ct state invalid iifname ${LINK} drop`,
    `oifname ${LINK} ct mark != ${CALL_MARK} reject with icmp type host-unreachable`,
    `iifname ${LINK} ct mark != ${CALL_MARK} drop`,
  ],
} as const;

/**
 * Returns the script that creates the table of the proxy's own namespace. HAProxy reads a call's original destination from
 * conntrack. Its connections to the tasks, which use the interface `eth0`, need no tracking.
 */
export function proxyTableScript(proxyAddress: string): string {
  const table = `table ip ${NETWORK_TABLE}`;
  return `${table}
delete ${table}
${table} {
  chain rawin { type filter hook prerouting priority -300; iifname "eth0" notrack; }
  chain rawout { type filter hook output priority -300; oifname "eth0" notrack; }
  chain pre { type nat hook prerouting priority -100; meta l4proto tcp dnat to ${proxyAddress}:${CALLS_PORT}; }
  chain transit { type filter hook forward priority 0; policy drop; }
}
`;
}
