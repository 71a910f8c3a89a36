import { readFile } from 'node:fs/promises';
import type { Connections } from '../busy-agents.ts';
import { acknowledgedPeers } from '../tcp-table.ts';

const TABLES = ['/proc/net/tcp', '/proc/net/tcp6'];

/**
 * Reads this host's TCP connections from /proc. The kernel returns one page of 27 rows per read, and each read takes a
 * turn of the event loop. On a busy manager with many connections, the result can therefore take seconds.
 */
export const tcpConnections: Connections = {
  acknowledged: async (peers) => {
    // The tcp6 table is missing on a kernel without IPv6.
    const tables = await Promise.all(TABLES.map((path) => readFile(path, 'utf8').catch(() => '')));
    return new Set(tables.flatMap((table) => acknowledgedPeers(table, peers)));
  },
};
