// The nftables rules of a planned move on a local network.

import { shortHash } from '../../../shared/text/short-hash.ts';
import type { Link } from './link.ts';
import type { Order } from './order.ts';

/** The rules stop matching after this time, even if shoald is gone. It exceeds LINGER_MS in native/address.c. */
const TIMEOUT = '60s';

/** Returns the tables that an order needs, as nft commands. The result is empty for most orders. */
export function handoverRules(address: string, link: Link, { verb, forwardTo }: Order): string {
  const ip = address.includes(':') ? 'ip6' : 'ip';
  const table = (family: string, hook: string, rules: readonly string[]) => `
    table ${family} ${tableOf(address)} {
      set moving { type ${ip === 'ip' ? 'ipv4_addr' : 'ipv6_addr'}; timeout ${TIMEOUT}; elements = { ${address} }; }
      chain handover { type filter hook ${hook}; ${rules.join('; ')}; }
    }\n`;
  // A packet that continues a connection which this host does not know would be answered with a reset.
  if (forwardTo !== '')
    return table(ip, 'prerouting priority -150', [
      `iifname "${link.name}" ${ip} daddr @moving tcp flags & syn == 0 ct state { new, invalid } dup to ${forwardTo} device "${link.name}" drop`,
    ]);
  // Linux answers ARP requests for an address on any link, and uses the address in its own requests. IPv6 does neither.
  if (verb === 'leave' && ip === 'ip')
    return table('arp', 'output priority 0', [
      'arp saddr ip @moving arp operation reply drop',
      `arp saddr ip @moving arp saddr ip set ${link.ownAddress}`,
    ]);
  return '';
}

/** Returns one nft script for each table of an address, which removes the table if it exists. A kernel can lack a family. */
export function handoverRemovals(address: string): string[] {
  return (address.includes(':') ? ['ip6'] : ['ip', 'arp'])
    .map((family) => `table ${family} ${tableOf(address)}`)
    .map((table) => `${table}\ndelete ${table}\n`);
}

function tableOf(address: string): string {
  return `shoal_address_${shortHash(address)}`;
}
