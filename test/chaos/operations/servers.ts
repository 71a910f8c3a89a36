// Finds the server processes of all hosts and their volumes, without asking Shoal.
import { existsSync, readdirSync, readFileSync } from 'node:fs';

/** The names of the programs that need a volume for themselves. */
const SERVERS = ['postgres', 'etcd', 'start-site'];

export type Server = Readonly<{ host: string; pid: number; volume: string }>;

/** Returns the main process of each container that runs a server with a named volume. */
export function runningServers(cluster: string, hosts: readonly string[]): Server[] {
  const hierarchy = existsSync('/sys/fs/cgroup/freezer')
    ? '/sys/fs/cgroup/freezer'
    : '/sys/fs/cgroup';
  return hosts.flatMap((host) =>
    pidsBelow(`${hierarchy}/shoal-${cluster}/${host}/ctr`).flatMap((pid) => {
      const volume = volumeOfServer(pid);
      return volume === undefined ? [] : { host, pid, volume };
    }),
  );
}

/** Reports whether a server still runs. */
export function isRunning({ pid, volume }: Server): boolean {
  return volumeOfServer(pid) === volume;
}

function volumeOfServer(pid: number): string | undefined {
  const status = unlessGone('', () => readFileSync(`/proc/${pid}/status`, 'utf8'));
  const name = /^Name:\s(.*)$/m.exec(status)?.[1] ?? '';
  if (!SERVERS.includes(name) || !/^NSpid:.*\s1$/m.test(status)) return undefined;
  const mounts = unlessGone('', () => readFileSync(`/proc/${pid}/mountinfo`, 'utf8'));
  return /\/volumes\/([^/ ]+)\/_data /.exec(mounts)?.[1];
}

function pidsBelow(cgroup: string): number[] {
  const entries = unlessGone([], () => readdirSync(cgroup, { withFileTypes: true }));
  const own = unlessGone('', () => readFileSync(`${cgroup}/cgroup.procs`, 'utf8'));
  return [
    ...own.split('\n').filter(Boolean).map(Number),
    ...entries.flatMap((entry) =>
      entry.isDirectory() ? pidsBelow(`${cgroup}/${entry.name}`) : [],
    ),
  ];
}

/** Returns `fallback` if the process or the cgroup disappears during `read`. */
function unlessGone<T>(fallback: T, read: () => T): T {
  try {
    return read();
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException;
    if (['ENOENT', 'ESRCH', 'ENODEV', 'EINVAL'].includes(code)) return fallback;
    throw error;
  }
}
