import { open } from 'node:fs/promises';
import type { Clock } from '../../../../shared/clock.ts';
import { socketCounts } from '../../../../shared/io/listening-ports.ts';
import { type TcpListener, tcpListeners } from '../../../network/kernel/io/tcp-listeners.ts';
import {
  openPorts,
  type PendingInput,
  type PortScope,
  pendingInputOf,
  type ReadPorts,
} from '../listening.ts';

const TCP_TABLES = ['tcp', 'tcp6'] as const;
const TABLES = [...TCP_TABLES, 'udp', 'udp6'] as const;
/** A table is also read again after this time, because closing one socket and opening another keeps its count. */
const MAX_AGE_MS = 250;
const READ_BYTES = 16_384;
/** Each read returns as many lines as fit in a page, so a result below half of the smallest page ends the table. */
const LAST_READ_BYTES = 2_048;

type Table = (typeof TABLES)[number];
type Ports = Readonly<Record<PortScope, readonly string[]>>;
type Listing = Ports & Readonly<{ count: number | undefined; atMs: number }>;

const NO_PORTS: Ports = { reachable: [], loopback: [] };

/** Returns a reader for the ports of a process. It lists only the tables whose number of sockets has changed, because counting is much faster. */
export function portReader(pid: number, clock: Pick<Clock, 'monotonicMs'>): ReadPorts {
  const listings = new Map<Table, Listing>();
  return async (scope = 'reachable', maxAgeMs = MAX_AGE_MS) => {
    const counts = socketCounts(pid);
    for (const table of TABLES) {
      const [count, known, atMs] = [counts.get(table), listings.get(table), clock.monotonicMs()];
      const isCurrent = known && known.count === count && atMs - known.atMs < maxAgeMs;
      if (isCurrent && count !== undefined) continue;
      listings.set(table, { count, atMs, ...(count === 0 ? NO_PORTS : await portsIn(pid, table)) });
    }
    return new Set([...listings.values()].flatMap((listing) => listing[scope]));
  };
}

async function portsIn(pid: number, table: Table): Promise<Ports> {
  const protocol = table.startsWith('tcp') ? 'tcp' : 'udp';
  // After an error, such as a missing kernel module, /proc has the same ports.
  const listeners =
    protocol === 'tcp' &&
    (await tcpListeners(`/proc/${pid}/ns/net`, table === 'tcp' ? 4 : 6).catch(() => undefined));
  if (listeners) {
    // Without an IPv6 address, a socket that accepts no IPv4 is reachable only as ::1.
    const lacksIpv6 = listeners.some((one) => one.isIpv6Only) && !(await hasIpv6Address(pid));
    const { reachable = [], loopback = [] } = Object.groupBy(listeners, (one) =>
      one.isLoopback || (one.isIpv6Only && lacksIpv6) ? 'loopback' : 'reachable',
    );
    const nameOf = ({ port }: TcpListener) => `${port}/tcp`;
    return { reachable: reachable.map(nameOf), loopback: loopback.map(nameOf) };
  }
  const text = await read(pid, table);
  return { reachable: openPorts(text, protocol), loopback: openPorts(text, protocol, 'loopback') };
}

/** Reports whether a process has an IPv6 address of global scope, which is 00 in the fourth column. */
async function hasIpv6Address(pid: number): Promise<boolean> {
  return /^\S+ \S+ \S+ 00 /m.test(await read(pid, 'if_inet6'));
}

export async function pendingInput(pid: number, proxyAddress: string): Promise<PendingInput> {
  const counts = socketCounts(pid);
  const used = TCP_TABLES.filter((table) => counts.get(table) !== 0);
  const tables = await Promise.all(used.map((table) => read(pid, table)));
  return pendingInputOf(tables.join('\n'), proxyAddress);
}

/** Reads a socket table. Returns '' if the process has exited or if the table is missing because IPv6 is disabled. */
function read(pid: number, table: Table | 'if_inet6'): Promise<string> {
  return readTable(`/proc/${pid}/net/${table}`).catch(() => '');
}

/** Unlike `readFile`, this avoids the final empty read, for which the kernel scans its hash table again. */
async function readTable(path: string): Promise<string> {
  await using file = await open(path);
  const buffer = Buffer.allocUnsafe(READ_BYTES);
  let text = '';
  for (;;) {
    const { bytesRead } = await file.read(buffer);
    text += buffer.toString('latin1', 0, bytesRead);
    if (bytesRead < LAST_READ_BYTES) return text;
  }
}
