// Decides which connections have lost one of their ends, and how the remaining end learns of it.

import type { IpAddress } from '../../../shared/model/network/cidr.ts';
import type { Connection, ConnectionFilter } from '../kernel/conntrack.ts';
import { HOST_MARK, OUTBOUND_MARK } from '../model/names.ts';

/**
 * - `client` and `server` name the end whose socket is destroyed, if that end is on this host.
 * - `outside` is a client of a published port, which is made to send a packet that gets a reset.
 * - `rebalance` is a connection attempt, whose next retransmission goes to another backend.
 */
export type Ending = 'client' | 'server' | 'outside' | 'rebalance';

/** The tasks of one network whose connections are examined, by the value of their addresses. */
export type Losses = Readonly<{
  isIngress: boolean;
  gone: ReadonlyMap<bigint, IpAddress>;
  /** The tasks that this host cannot reach. Their open connections stay, because they can work again. */
  avoided: ReadonlyMap<bigint, IpAddress>;
}>;

/** Each listing walks the kernel's whole table. With more filters than this, one listing of all entries is cheaper. */
const MAX_FILTERS = 16;
/** Reading this many entries costs less than one more walk. */
const ENTRIES_PER_WALK = 250;

/** Returns the listings that contain every connection for which `endingOf` has a result, in a namespace with `entries`. */
export function filtersFor(
  { isIngress, gone, avoided }: Losses,
  entries: number,
): ConnectionFilter[] {
  if (entries === 0) return [];
  const clients = isIngress ? [] : [...gone.values()];
  const servers = [...gone.values(), ...avoided.values()];
  const by = (kind: 'client' | 'server', addresses: readonly IpAddress[]) =>
    addresses.filter(({ family }) => family === 4).map((address) => ({ kind, address }));
  const filters: ConnectionFilter[] = [...by('client', clients), ...by('server', servers)];
  if (servers.some(({ family }) => family === 6)) filters.push({ kind: 'ipv6' });
  const isSmall = entries <= ENTRIES_PER_WALK * (filters.length - 1);
  return isSmall || filters.length > MAX_FILTERS ? [{ kind: 'all' }] : filters;
}

/** Returns how to end a connection in a network's namespace, or undefined if it stays. */
export function endingOf(
  { state, mark, original, reply }: Connection,
  { isIngress, gone, avoided }: Losses,
): Ending | undefined {
  if (state === 'closed' || mark === OUTBOUND_MARK) return undefined;
  const server = reply.source.value;
  const isBalanced = server !== original.destination.value;
  if (state === 'connecting' && isBalanced && (gone.has(server) || avoided.has(server)))
    return 'rebalance';
  if (gone.has(server)) {
    if (mark === HOST_MARK) return state === 'established' ? 'outside' : undefined;
    // Any other mark is that of the host which has forwarded the connection, and which ends it there.
    return mark === 0 ? 'client' : undefined;
  }
  // The client of a published port keeps its address, which can be the same as a task's.
  const isFromTask = mark === 0 && !isIngress;
  return isFromTask && gone.has(original.source.value) ? 'server' : undefined;
}
