import { parseIp } from '../../shared/model/network/cidr.ts';

/** The code for the ESTABLISHED state in /proc/net/tcp. */
const ESTABLISHED = '01';
/** Prefix of IPv4-mapped addresses, which appear on dual-stack sockets. */
const MAPPED = 0xffffn << 32n;

/** Returns a canonical key for an `address:port` string, or undefined if the address is invalid. */
export function peerKey(peer: string): string | undefined {
  const colon = peer.lastIndexOf(':');
  const ip = parseIp(peer.slice(0, Math.max(0, colon)));
  return ip === undefined ? undefined : keyOf(ip.value, Number(peer.slice(colon + 1)));
}

/**
 * Parses `/proc/net/tcp` or `tcp6`, and returns the `peerKey` of each established connection that has no unacknowledged
 * data.
 */
export function acknowledgedPeers(table: string): string[] {
  return table
    .split('\n')
    .slice(1)
    .flatMap((row) => {
      const [, , remote = '', state, queues = '', , retransmits] = row.trim().split(/\s+/);
      const isAcknowledged = queues.startsWith('00000000:') && retransmits === '00000000';
      if (state !== ESTABLISHED || !isAcknowledged) return [];
      const [address = '', port = ''] = remote.split(':');
      return [keyOf(addressOf(address), Number.parseInt(port, 16))];
    });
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
