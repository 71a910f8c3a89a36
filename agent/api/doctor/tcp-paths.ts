import type { TcpPath } from './types.ts';

const IP_AND_TCP_HEADER_BYTES = 40;
const TIMESTAMP_OPTION_BYTES = 12;

/** Summarizes the output of `ss -tinoH state established` for each of the given IPv4 peers that has a connection. */
export function tcpPaths(listing: string, peers: readonly string[]): TcpPath[] {
  const connections = listing.split(/\n(?=\S)/).map((entry) => {
    const number = (pattern: RegExp) => Number(pattern.exec(entry)?.[1] ?? 0);
    const headerBytes =
      IP_AND_TCP_HEADER_BYTES + (/\sts\s/.test(entry) ? TIMESTAMP_OPTION_BYTES : 0);
    const [, peer = ''] = /([\d.]+)\]?:\d+$/.exec(entry.split(/\s+/)[3] ?? '') ?? [];
    return {
      peer,
      roundTripMs: number(/\sminrtt:([\d.]+)/),
      // A router that clamps the TCP segment size prevents path MTU discovery, but VXLAN packets are still subject to
      // the smaller MTU. Derive the MTU from the segment size too.
      mtu: Math.min(number(/\spmtu:(\d+)/), number(/\smss:(\d+)/) + headerBytes),
      sent: number(/\sdata_segs_out:(\d+)/),
      // Do not count segments that the peer reported as duplicates (DSACK). They were retransmitted but not lost.
      lost: Math.max(0, number(/\sretrans:\d+\/(\d+)/) - number(/\sdsack_dups:(\d+)/)),
    };
  });
  const used = connections.filter(({ peer, sent }) => sent > 0 && peers.includes(peer));
  return [...Map.groupBy(used, ({ peer }) => peer)].map(([peer, all]) => ({
    peer,
    roundTripMs: Math.min(...all.map(({ roundTripMs }) => roundTripMs)),
    mtu: Math.min(...all.map(({ mtu }) => mtu)),
    sent: all.reduce((sum, { sent }) => sum + sent, 0),
    lost: all.reduce((sum, { lost }) => sum + lost, 0),
  }));
}
