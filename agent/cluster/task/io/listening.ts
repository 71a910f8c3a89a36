import { readFile } from 'node:fs/promises';
import type { Clock } from '../../../../shared/clock.ts';
import { socketCounts } from '../../../../shared/io/listening-ports.ts';
import { openPorts, type PendingInput, pendingInputOf, type ReadPorts } from '../listening.ts';

const TCP_TABLES = ['tcp', 'tcp6'] as const;
const TABLES = [...TCP_TABLES, 'udp', 'udp6'] as const;
/** A table is also read again after this time, because closing one socket and opening another keeps its count. */
const MAX_AGE_MS = 250;

type Table = (typeof TABLES)[number];
type Listing = Readonly<{
  count: number | undefined;
  atMs: number;
  reachable: readonly string[];
  loopback: readonly string[];
}>;

/**
 * Returns a reader for the ports of a process, which lists only the tables whose number of sockets has changed. To list
 * a TCP table, the kernel scans a hash table that all namespaces share. That takes 5 ms, and counting takes 0.1 ms.
 */
export function portReader(pid: number, clock: Pick<Clock, 'monotonicMs'>): ReadPorts {
  const listings = new Map<Table, Listing>();
  return async (scope = 'reachable') => {
    const counts = socketCounts(pid);
    for (const table of TABLES) {
      const [count, known, atMs] = [counts.get(table), listings.get(table), clock.monotonicMs()];
      const isCurrent = known && known.count === count && atMs - known.atMs < MAX_AGE_MS;
      if (isCurrent && count !== undefined) continue;
      const protocol = table.startsWith('tcp') ? 'tcp' : 'udp';
      const text = count === 0 ? '' : await read(pid, table);
      const [reachable, loopback] = [
        openPorts(text, protocol),
        openPorts(text, protocol, 'loopback'),
      ];
      listings.set(table, { count, atMs, reachable, loopback });
    }
    return new Set([...listings.values()].flatMap((listing) => listing[scope]));
  };
}

export async function pendingInput(pid: number, proxyAddress: string): Promise<PendingInput> {
  const tables = await Promise.all(TCP_TABLES.map((table) => read(pid, table)));
  return pendingInputOf(tables.join('\n'), proxyAddress);
}

/** Reads a socket table. Returns '' if the process has exited or if the table is missing because IPv6 is disabled. */
function read(pid: number, table: Table): Promise<string> {
  return readFile(`/proc/${pid}/net/${table}`, 'latin1').catch(() => '');
}
