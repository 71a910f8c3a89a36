import { readFile } from 'node:fs/promises';
import { type HasUnread, hasUnreadInput, type OpenPorts, openPorts } from '../listening.ts';

const TABLES = ['tcp', 'tcp6'] as const;

export const openPortsOf: OpenPorts = async (pid) => {
  const open = new Set<string>();
  for (const protocol of ['tcp', 'udp'] as const) {
    for (const table of [protocol, `${protocol}6`] as const) {
      for (const port of openPorts(await read(pid, table), protocol)) open.add(port);
    }
  }
  return open;
};

export const hasUnread: HasUnread = async (pid) => {
  for (const table of TABLES) if (hasUnreadInput(await read(pid, table))) return true;
  return false;
};

/** Reads a socket table. Returns '' if the process has exited or if the table is missing because IPv6 is disabled. */
function read(pid: number, table: 'tcp' | 'tcp6' | 'udp' | 'udp6'): Promise<string> {
  return readFile(`/proc/${pid}/net/${table}`, 'latin1').catch(() => '');
}
