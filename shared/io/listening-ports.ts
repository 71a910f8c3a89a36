import { open } from 'node:fs/promises';

/** Socket states in /proc/net, from include/net/tcp_states.h. A bound UDP socket without a peer is in the state CLOSE. */
const LISTENING = { tcp: '0A', udp: '07' } as const;

/** Returns the ports on which sockets in this process's network namespace listen, on any address, as `tcp/22`. */
export async function listeningPorts(): Promise<string[]> {
  const ports = new Set<string>();
  for (const protocol of ['tcp', 'udp'] as const) {
    for (const table of [protocol, `${protocol}6`]) {
      for (const port of await portsIn(table, protocol)) ports.add(`${protocol}/${port}`);
    }
  }
  return [...ports].sort();
}

async function portsIn(table: string, protocol: keyof typeof LISTENING): Promise<number[]> {
  await using file = await open(`/proc/net/${table}`).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return undefined; // The IPv6 tables are missing if IPv6 is disabled.
    throw error;
  });
  const ports: number[] = [];
  for await (const line of file?.readLines({ autoClose: false }) ?? []) {
    const [slot, local = '', , state] = line.trim().split(/\s+/);
    if (state === LISTENING[protocol]) ports.push(Number.parseInt(local.split(':')[1] ?? '', 16));
    // The kernel lists listening TCP sockets first. A busy host has many thousands of other sockets.
    else if (protocol === 'tcp' && slot !== 'sl') break;
  }
  return ports;
}
