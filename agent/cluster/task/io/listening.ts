import { readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { type HasUnread, hasUnreadInput, type OpenPorts, openPorts } from '../listening.ts';

type Table = 'tcp' | 'tcp6' | 'udp' | 'udp6';

export const openPortsOf: OpenPorts = async (pid) => {
  const open = new Set<string>();
  for (const table of nonEmpty(pid, ['tcp', 'tcp6', 'udp', 'udp6'])) {
    const protocol = table.startsWith('tcp') ? 'tcp' : 'udp';
    for (const port of openPorts(await read(pid, table), protocol)) open.add(port);
  }
  return open;
};

export const hasUnread: HasUnread = async (pid) => {
  for (const table of nonEmpty(pid, ['tcp', 'tcp6'])) {
    if (hasUnreadInput(await read(pid, table))) return true;
  }
  return false;
};

/**
 * Omits the tables that have no socket in the process's network namespace. To list even an empty TCP table, the kernel
 * scans a hash table that all namespaces share. That takes about 5 ms, and reading the counters takes 0.1 ms.
 */
function nonEmpty(pid: number, tables: readonly Table[]): Table[] {
  const counters = readCounters(pid, 'sockstat') + readCounters(pid, 'sockstat6');
  const lines = counters.split('\n');
  return tables.filter(
    (table) => !lines.some((line) => `${line} `.startsWith(`${table.toUpperCase()}: inuse 0 `)),
  );
}

/** Returns '' in the same cases as `read`. A read of these files never blocks. */
function readCounters(pid: number, file: 'sockstat' | 'sockstat6'): string {
  try {
    return readFileSync(`/proc/${pid}/net/${file}`, 'latin1');
  } catch {
    return '';
  }
}

/** Reads a socket table. Returns '' if the process has exited or if the table is missing because IPv6 is disabled. */
function read(pid: number, table: Table): Promise<string> {
  return readFile(`/proc/${pid}/net/${table}`, 'latin1').catch(() => '');
}
