import { ShoalError } from '../../../../shared/errors.ts';
import type { Replication } from '../../../../shared/gen/shoal/v1/replication.ts';
import { addressInRange } from '../../../../shared/model/network/address-ranges.ts';
import { joinHostPort } from '../../../../shared/model/network/host-port.ts';
import { peerOf } from '../../../../shared/replication/record.ts';

/** The two ends of a volume's replication link. */
export type Link = Readonly<{
  peerId: string;
  /** The peer's address and port on the underlying network. */
  endpoint: string;
  /** The IP addresses of DRBD's connection, which are inside the tunnel if the link is encrypted. */
  localAddress: string;
  remoteAddress: string;
}>;

/** Number of pairs of tunnel addresses in the address range `replication`. */
const MAX_TUNNELS = 4096;

export function linkOf(record: Replication, nodeId: string, tunnelRange: string): Link {
  const peerId = peerOf(record, nodeId) ?? '';
  const [own = '', peer = ''] = [record.addresses[nodeId], record.addresses[peerId]];
  if (![own, peer].every((address) => /^[\da-f.:]+$/i.test(address))) {
    throw new ShoalError('failed-precondition', 'the IP address of a copy is not known');
  }
  const endpoint = joinHostPort(peer, record.port);
  if (!record.encrypted) return { peerId, endpoint, localAddress: own, remoteAddress: peer };
  if (record.minor >= MAX_TUNNELS) {
    throw new ShoalError('invalid-argument', `DRBD minor ${record.minor} has no tunnel address`);
  }
  const address = (isSecond: boolean) =>
    addressInRange(tunnelRange, record.minor * 2 + Number(isSecond));
  return {
    peerId,
    endpoint,
    localAddress: address(nodeId > peerId),
    remoteAddress: address(peerId > nodeId),
  };
}

/** Returns an address and a port in the form that drbdsetup accepts. */
export function drbdAddress(address: string, port: number): string {
  return `${address.includes(':') ? 'ipv6' : 'ipv4'}:${joinHostPort(address, port)}`;
}
