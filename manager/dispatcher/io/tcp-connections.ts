import { readFile } from 'node:fs/promises';
import type { Connections } from '../busy-agents.ts';
import { acknowledgedPeers } from '../tcp-table.ts';

const TABLES = ['/proc/net/tcp', '/proc/net/tcp6'];

/** Reads this host's TCP connections from /proc. */
export const tcpConnections: Connections = {
  acknowledged: async () => {
    // The tcp6 table is missing on a kernel without IPv6.
    const tables = await Promise.all(TABLES.map((path) => readFile(path, 'utf8').catch(() => '')));
    return new Set(tables.flatMap(acknowledgedPeers));
  },
};
