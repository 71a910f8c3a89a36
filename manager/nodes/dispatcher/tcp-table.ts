import { parseIp } from '../../../shared/model/network/cidr.ts';

/**
 * Matches a row in the ESTABLISHED state (01) that has an empty send queue and no retransmissions. Captures the remote
 * address and port.
 */
const ACKNOWLEDGED_ROW = /^ *\d+: \S+ (\w+):(\w+) 01 00000000:\S+ \S+ 00000000 /gm;
/** Prefix of IPv4-mapped addresses, which appear on dual-stack sockets. */
const MAPPED = 0xffffn << 32n;

/** Returns a canonical key for an `address:port` string, or undefined if the address is invalid. */
export function peerKey(peer: string): string | undefined {
  const colon = peer.lastIndexOf(':');
  const ip = parseIp(peer.slice(0, Math.max(0, colon)));
  return ip === undefined ? undefined : keyOf(ip.value, Number(peer.slice(colon + 1)));
}

/**
 * Parses `/proc/net/tcp` or `tcp6`, and returns those of the `peerKey`s whose connection is established and has no
 * unacknowledged data.
 */
export function acknowledgedPeers(table: string, peers: ReadonlySet<string>): string[] {
  // Parsing an address is slow, so select the rows by port first.
  const ports = new Set([...peers].map((key) => Number(key.slice(key.indexOf(':') + 1))));
  const found: string[] = [];
  for (const [, address = '', hexPort = ''] of table.matchAll(ACKNOWLEDGED_ROW)) {
    const port = Number.parseInt(hexPort, 16);
    if (ports.has(port)) found.push(keyOf(addressOf(address), port));
  }
  return found.filter((key) => peers.has(key));
}

/**
 * Parses an address, which the table prints as 32-bit words in host byte order. All supported platforms are
 * little-endian.
 */
function addressOf(hex: string): bigint {
  const words = hex.match(/.{8}/g) ?? [];
  const bytes = words.flatMap((word) => (word.match(/../g) ?? []).reverse());
  return BigInt(`0x${bytes.join('') || '0'}`);
}

function keyOf(address: bigint, port: number): string {
  const plain = address >> 32n === MAPPED >> 32n ? address & 0xffff_ffffn : address;
  return `${plain.toString(16)}:${port}`;
}
