import { parseMountinfo } from '../../../../shared/linux/mountinfo.ts';

/** Mount points of the host's cgroups. v2 has a single hierarchy, and v1 has one per controller. */
export type CgroupMounts =
  | Readonly<{ version: 2; root: string }>
  | Readonly<{ version: 1; roots: Readonly<Record<string, string>> }>;

/**
 * Finds the cgroup mounts in /proc/self/mountinfo. If the controllers are bound to v1, the host counts as v1 even if an
 * empty v2 hierarchy is also mounted.
 */
export function parseCgroupMounts(mountinfo: string): CgroupMounts {
  const roots: Record<string, string> = {};
  let unified: string | undefined;
  for (const { point, type, superOptions } of parseMountinfo(mountinfo)) {
    if (type === 'cgroup2') unified ??= point;
    if (type !== 'cgroup') continue;
    for (const option of superOptions.split(',')) {
      if (CONTROLLERS.has(option)) roots[option] ??= point;
    }
  }
  if (roots.memory !== undefined || roots.cpuacct !== undefined) return { version: 1, roots };
  return { version: 2, root: unified ?? '/sys/fs/cgroup' };
}

const CONTROLLERS = new Set(['cpu', 'cpuacct', 'cpuset', 'memory', 'pids', 'blkio', 'freezer']);

/** Parses `name value` lines, as in memory.stat, cpu.stat and memory.events. */
export function parseKeyed(text: string): ReadonlyMap<string, number> {
  const values = new Map<string, number>();
  for (const line of text.split('\n')) {
    const blank = line.indexOf(' ');
    if (blank > 0) values.set(line.slice(0, blank), Number(line.slice(blank + 1)));
  }
  return values;
}

/** Parses a file that contains one number. Returns 0 for `max`, an empty file, and v1's "no limit" value near 2^63. */
export function parseSingle(text: string): number {
  const value = Number(text.trim());
  return Number.isFinite(value) && value < 2 ** 62 ? value : 0;
}

/** Returns the number of OOM kills from memory.oom_control (v1) or memory.events (v2). */
export function parseOomKills(text: string): number {
  return parseKeyed(text).get('oom_kill') ?? 0;
}

/** The processes of a container that the kernel has killed since the previous event. */
export type OomKill = Readonly<{
  count: number;
  /** Whether the container's own limit or the node's memory was exhausted. */
  cause: 'limit' | 'node';
  /** The container's highest usage, or 0 if it is unknown. */
  peakBytes: number;
}>;

/** On cgroup v1, a container whose peak has reached this fraction of its limit is taken to have exhausted that limit. */
const NEAR_LIMIT = 0.95;

/** Returns all OOM kills of a cgroup, or undefined if it is gone. `read` returns '' for a missing file of the memory controller. */
export function oomStateOf(
  version: 1 | 2,
  limitBytes: number,
  read: (file: string) => string,
): OomKill | undefined {
  const isV1 = version === 1;
  const events = read(isV1 ? 'memory.oom_control' : 'memory.events');
  if (events === '') return undefined;
  const highestBytes = parseSingle(read(isV1 ? 'memory.max_usage_in_bytes' : 'memory.peak'));
  const cacheBytes = parseKeyed(read('memory.stat')).get(
    isV1 ? 'total_inactive_file' : 'inactive_file',
  );
  // cgroup v2 counts `oom` in the cgroup whose limit was reached, and `oom_kill` in that of the victim.
  const isAtLimit = isV1
    ? highestBytes >= NEAR_LIMIT * limitBytes
    : (parseKeyed(events).get('oom') ?? 0) > 0;
  return {
    count: parseOomKills(events),
    cause: limitBytes > 0 && isAtLimit ? 'limit' : 'node',
    peakBytes: Math.max(0, highestBytes - (cacheBytes ?? 0)),
  };
}

/** One counter of one block device. */
export type BlockCounter = Readonly<{ major: number; minor: number; op: string; value: number }>;

/** Returns the byte counters of cgroup v2's io.stat, whose lines are `MAJ:MIN rbytes=N wbytes=N ...`. */
export function parseIoStat(text: string): BlockCounter[] {
  return [...text.matchAll(/^(\d+):(\d+) .*?rbytes=(\d+) wbytes=(\d+)/gm)].flatMap(
    ([, major, minor, read, write]) => [
      blockCounter(major, minor, 'read', read),
      blockCounter(major, minor, 'write', write),
    ],
  );
}

/** Returns the counters of a blkio file of cgroup v1, whose lines are `MAJ:MIN Read N`. */
export function parseBlkio(text: string): BlockCounter[] {
  return [...text.matchAll(/^(\d+):(\d+) (\w+) (\d+)$/gm)].map(([, major, minor, op = '', value]) =>
    blockCounter(major, minor, op, value),
  );
}

function blockCounter(major: unknown, minor: unknown, op: string, value: unknown): BlockCounter {
  return { major: Number(major), minor: Number(minor), op, value: Number(value) };
}

/** Parses /proc/stat. Returns the host's total CPU time in nanoseconds and the number of online CPUs. */
export function parseProcStat(text: string): { systemCpuNs: number; onlineCpus: number } {
  const lines = text.split('\n');
  // The fields are user, nice, system, idle, iowait, irq, softirq and steal, in 10 ms ticks. Guest time is included in
  // user.
  const ticks = (lines[0] ?? '').trim().split(/\s+/).slice(1, 9).map(Number);
  return {
    systemCpuNs: ticks.reduce((sum, each) => sum + each, 0) * 1e7,
    onlineCpus: lines.filter((line) => /^cpu\d/.test(line)).length,
  };
}

export type InterfaceCounters = Readonly<{
  rxBytes: number;
  rxPackets: number;
  rxErrors: number;
  rxDropped: number;
  txBytes: number;
  txPackets: number;
  txErrors: number;
  txDropped: number;
}>;

/** Parses /proc/PID/net/dev of a process in the container's network namespace. Omits `lo`. */
export function parseNetDev(text: string): Record<string, InterfaceCounters> {
  const interfaces: Record<string, InterfaceCounters> = {};
  for (const line of text.split('\n')) {
    const colon = line.indexOf(':');
    const name = line.slice(0, colon).trim();
    if (colon < 0 || name === 'lo') continue;
    const n = line
      .slice(colon + 1)
      .trim()
      .split(/\s+/)
      .map(Number);
    interfaces[name] = {
      rxBytes: n[0] ?? 0,
      rxPackets: n[1] ?? 0,
      rxErrors: n[2] ?? 0,
      rxDropped: n[3] ?? 0,
      txBytes: n[8] ?? 0,
      txPackets: n[9] ?? 0,
      txErrors: n[10] ?? 0,
      txDropped: n[11] ?? 0,
    };
  }
  return interfaces;
}
