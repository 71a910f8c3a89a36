import { readdir, readFile, readlink } from 'node:fs/promises';
import { isShoalError } from '../../../../shared/errors.ts';
import { listeningSockets, socketCounts } from '../../../../shared/io/listening-ports.ts';
import { runProgram } from '../../../../shared/io/run-program.ts';
import { formatIp } from '../../../../shared/model/network/cidr.ts';
import type { HostSockets, SocketOwner } from '../listeners.ts';

/** A server opens its listening sockets early, and can have very many connections after them. */
const MAX_DESCRIPTORS = 1_024;
const SYSTEMCTL_TIMEOUT_MS = 5_000;

/** Returns access to the sockets in this process's network namespace. */
export function hostSockets(reservations: HostSockets['reservations']): HostSockets {
  return {
    list: async () =>
      (await listeningSockets()).map(({ addressWords, ...socket }) => ({
        ...socket,
        address: addressOf(addressWords),
      })),
    count: () => [...socketCounts('self')].filter(([table]) => /^(tcp|udp)6?$/.test(table)).join(),
    owners,
    activatedSshPorts,
    reservations,
  };
}

/** Formats an address of /proc/net. An IPv4-mapped address becomes the IPv4 address. */
function addressOf(words: string): string {
  const hex = Buffer.from(words, 'hex')
    .swap32()
    .toString('hex')
    .replace(/^0{20}ffff/, '');
  return formatIp({ family: hex.length === 8 ? 4 : 6, value: BigInt(`0x${hex}`) });
}

/** Searches the processes of other network namespaces only if necessary, because a host can have many containers. */
async function owners(inodes: ReadonlySet<number>): Promise<Map<number, SocketOwner[]>> {
  const found = new Map<number, SocketOwner[]>();
  const search = async (pid: string) => {
    const owned = (await socketsOf(pid)).filter((inode) => inodes.has(inode));
    if (owned.length === 0) return;
    const name = await readFile(`/proc/${pid}/comm`, 'latin1').catch(ifExited(''));
    const owner = { name: name.replace(/[^ -~]/g, ''), isSelf: Number(pid) === process.pid };
    for (const inode of owned) found.set(inode, [...(found.get(inode) ?? []), owner]);
  };
  const namespaceOf = (pid: string) => readlink(`/proc/${pid}/ns/net`).catch(ifExited(''));
  const own = await namespaceOf('self');
  const others: string[] = [];
  for (const pid of (await readdir('/proc')).filter((name) => /^\d+$/.test(name))) {
    if ((await namespaceOf(pid)) === own) await search(pid);
    else others.push(pid);
  }
  if (found.size < inodes.size) for (const pid of others) await search(pid);
  return found;
}

async function socketsOf(pid: string): Promise<number[]> {
  const all = await readdir(`/proc/${pid}/fd`).catch(ifExited([]));
  const numbers = all.map(Number).sort((a, b) => a - b);
  // This daemon can open a listener at any time, and must recognize its own.
  const searched = Number(pid) === process.pid ? numbers : numbers.slice(0, MAX_DESCRIPTORS);
  const targets = await Promise.all(
    searched.map((fd) => readlink(`/proc/${pid}/fd/${fd}`).catch(ifExited(''))),
  );
  return targets.flatMap((target) => /^socket:\[(\d+)\]$/.exec(target)?.slice(1).map(Number) ?? []);
}

/** Returns an error handler for a file in /proc that has disappeared or that this process is not allowed to read. */
function ifExited<T>(fallback: T): (error: NodeJS.ErrnoException) => T {
  return (error) => {
    if (['ENOENT', 'ESRCH', 'EACCES', 'EPERM'].includes(error.code ?? '')) return fallback;
    throw error;
  };
}

/** Debian and Ubuntu name the unit ssh.socket, and other distributions sshd.socket. A line is `Listen=[::]:22 (Stream)`. */
async function activatedSshPorts(): Promise<number[]> {
  const args = ['show', '--property=Listen', 'ssh.socket', 'sshd.socket'];
  try {
    const { stdout } = await runProgram('systemctl', args, { timeoutMs: SYSTEMCTL_TIMEOUT_MS });
    return Array.from(stdout.matchAll(/:(\d+) \(Stream\)/g), ([, port]) => Number(port));
  } catch (error) {
    // After a timeout, the next listing asks again. Without systemctl, no socket is activated.
    if (isShoalError(error, 'deadline-exceeded')) throw error;
    return [];
  }
}
