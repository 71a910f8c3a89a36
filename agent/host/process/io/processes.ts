import {
  accessSync,
  constants,
  readdirSync,
  readFileSync,
  readlinkSync,
  writeFileSync,
} from 'node:fs';

/** Returns the PIDs listed in /proc. */
export function processIds(): number[] {
  return readdirSync('/proc').map(Number).filter(Number.isInteger);
}

/** Returns a process's arguments, or undefined if it has exited. */
export function commandLine(pid: number): string[] | undefined {
  const text = readTextOrEmpty(`/proc/${pid}/cmdline`);
  return text === '' ? undefined : text.split('\0');
}

export function workingDirectory(pid: number): string {
  return linkOf(`/proc/${pid}/cwd`).replace(/ \(deleted\)$/, '');
}

/**
 * Reports whether a process is in shoald's PID namespace. Other nodes on the same machine use the same paths but other
 * namespaces.
 */
export function isInOwnPidNamespace(pid: number): boolean {
  return linkOf(`/proc/${pid}/ns/pid`) === linkOf('/proc/self/ns/pid');
}

export function descendants(roots: readonly number[]): number[] {
  const children = new Map<number, number[]>();
  for (const pid of processIds()) {
    const parent = Number(statFields(pid)[1]);
    children.set(parent, [...(children.get(parent) ?? []), pid]);
  }
  const found: number[] = [];
  for (const pids = [...roots]; pids.length > 0; ) {
    const below = children.get(pids.pop() ?? 0) ?? [];
    found.push(...below);
    pids.push(...below);
  }
  return found;
}

/** Reports whether a process is running. A zombie counts as exited. */
export function isAlive(pid: number): boolean {
  return /^State:\s+[^ZX]/m.test(readTextOrEmpty(`/proc/${pid}/status`));
}

/**
 * Signals a container's process. To guard against PID reuse, the container ID must appear in the process's cgroup path.
 * Returns false if the process does not exist or is not visible.
 */
export function signalMember(pid: number, id: string, signal: number): boolean {
  if (pid === 0 || !readTextOrEmpty(`/proc/${pid}/cgroup`).includes(id)) return false;
  try {
    process.kill(pid, signal);
    return true;
  } catch {
    return false;
  }
}

/**
 * Signals the processes of the container `id` that are in the session of the exec process `execPid`. Does nothing if that
 * process shares the session of its parent, the shim, because the container's other processes could then share it too.
 */
export function signalSession(execPid: number, id: string, signal: number): void {
  const [, parent, , session] = statFields(execPid);
  if (!Number(session) || session === statFields(Number(parent))[3]) return;
  for (const pid of processIds()) {
    if (statFields(pid)[3] === session) signalMember(pid, id, signal);
  }
}

export function killProcess(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL');
  } catch {
    // The process has already exited.
  }
}

/** Returns a process's start time, or `nowMs` if it cannot be determined. */
export function processStartMs(pid: number, nowMs: number): number {
  const ticks = Number(statFields(pid)[19]); // Start time, in 10 ms ticks since boot.
  const uptimeMs = hostUptimeMs();
  return Number.isFinite(ticks) && uptimeMs > 0 ? Math.round(nowMs - uptimeMs + ticks * 10) : nowMs;
}

/** Returns the paths of the Unix sockets that a process has open. */
export function socketPaths(pid: number): string[] {
  const byInode = new Map<string, string>();
  for (const line of readTextOrEmpty('/proc/net/unix').split('\n')) {
    const [, , , , , , inode, path] = line.trim().split(/\s+/);
    if (inode !== undefined && path !== undefined) byInode.set(inode, path);
  }
  return namesIn(`/proc/${pid}/fd`).flatMap((fd) => {
    const [, inode] = /^socket:\[(\d+)\]$/.exec(linkOf(`/proc/${pid}/fd/${fd}`)) ?? [];
    return (inode !== undefined && byInode.get(inode)) || [];
  });
}

export function namesIn(directory: string): string[] {
  try {
    return readdirSync(directory);
  } catch {
    return [];
  }
}

export function readTextOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}

/** Changes the OOM score of a process, unless the process has chosen a score of its own or has exited. */
export function replaceOomScore(pid: number, from: number, to: number): void {
  const path = `/proc/${pid}/oom_score_adj`;
  if (readTextOrEmpty(path).trim() !== String(from)) return;
  try {
    writeFileSync(path, String(to));
  } catch (error) {
    if (!['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
  }
}

export function linkOf(path: string): string {
  try {
    return readlinkSync(path);
  } catch {
    return '';
  }
}

/**
 * Returns the fields of /proc/PID/stat, starting at the third (the state). The command name before it can contain
 * spaces.
 */
function statFields(pid: number): string[] {
  const stat = readTextOrEmpty(`/proc/${pid}/stat`);
  return stat.slice(stat.lastIndexOf(')') + 2).split(' ');
}

/** Returns the path of the first executable with this name in `searchPath`, which has the format of PATH. */
export function findProgram(name: string, searchPath: string): string | undefined {
  const candidates = searchPath.split(':').map((directory) => `${directory || '.'}/${name}`);
  return candidates.find((path) => {
    try {
      accessSync(path, constants.X_OK);
      return true;
    } catch {
      return false; // Try the next directory.
    }
  });
}

/** Returns the time since the kernel booted, or 0 if it cannot be read. */
export function hostUptimeMs(): number {
  return Number(readTextOrEmpty('/proc/uptime').split(' ')[0]) * 1000;
}
