import { readFileSync } from 'node:fs';
import { open } from 'node:fs/promises';

/** Socket states in /proc/net, from include/net/tcp_states.h. A bound UDP socket without a peer is in the state CLOSE. */
const LISTENING = { tcp: '0A', udp: '07' } as const;

/** A listening socket. The inode of a socket that the kernel has opened is 0. */
export type SocketEntry = Readonly<{
  protocol: keyof typeof LISTENING;
  /** The address in hexadecimal, as 32-bit little-endian words. */
  addressWords: string;
  port: number;
  uid: number;
  inode: number;
}>;

/** Returns the ports on which sockets in this process's network namespace listen, on any address, as `tcp/22`. */
export async function listeningPorts(): Promise<string[]> {
  const sockets = await listeningSockets();
  return [...new Set(sockets.map(({ protocol, port }) => `${protocol}/${port}`))].sort();
}

/** Returns the listening sockets in this process's network namespace. */
export async function listeningSockets(): Promise<SocketEntry[]> {
  const tables: SocketEntry[][] = [];
  for (const protocol of ['tcp', 'udp'] as const) {
    for (const table of [protocol, `${protocol}6`]) tables.push(await socketsIn(table, protocol));
  }
  return tables.flat();
}

/** Returns the number of sockets in a process's network namespace, by table. These files never block. */
export function socketCounts(pid: number | 'self'): Map<string, number> {
  const text = ['sockstat', 'sockstat6'].map((file) => {
    try {
      return readFileSync(`/proc/${pid}/net/${file}`, 'latin1');
    } catch {
      return ''; // The process has exited, or IPv6 is disabled.
    }
  });
  const lines = text.join('').matchAll(/^(\w+): inuse (\d+)/gm);
  return new Map(
    Array.from(lines, ([, table = '', count]) => [table.toLowerCase(), Number(count)]),
  );
}

async function socketsIn(table: string, protocol: SocketEntry['protocol']): Promise<SocketEntry[]> {
  await using file = await open(`/proc/net/${table}`).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined; // The IPv6 tables are missing if IPv6 is disabled.
    throw error;
  });
  const sockets: SocketEntry[] = [];
  for await (const line of file?.readLines({ autoClose: false }) ?? []) {
    const [slot, local = '', , state, , , , uid, , inode] = line.trim().split(/\s+/);
    if (state === LISTENING[protocol]) {
      const [addressWords = '', port = ''] = local.split(':');
      sockets.push({
        protocol,
        addressWords,
        port: Number.parseInt(port, 16),
        uid: Number(uid),
        inode: Number(inode),
      });
    }
    // The kernel lists listening TCP sockets first. A busy host has many thousands of other sockets.
    else if (protocol === 'tcp' && slot !== 'sl') break;
  }
  return sockets;
}
