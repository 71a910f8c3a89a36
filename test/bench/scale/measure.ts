// CPU and memory of processes, read from /proc.
import { readdirSync, readFileSync } from 'node:fs';

const TICKS_PER_SECOND = 100;

/** Reads a file of /proc. Returns an empty string if the process has exited. */
export function readProc(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}

function threadsOf(pid: number): string[] {
  try {
    return readdirSync(`/proc/${pid}/task`);
  } catch {
    return [];
  }
}

/** Returns the CPU time of the process's current threads. */
export function cpuSeconds(pid: number): number {
  const ns = (thread: string) =>
    Number(readProc(`/proc/${pid}/task/${thread}/schedstat`).split(' ')[0]);
  return sum(threadsOf(pid).map(ns)) / 1e9;
}

/** Returns the CPU time of a cgroup and its descendants, with either version of cgroups. */
export function cgroupCpuSeconds(path: string): number {
  const ns = readProc(`/sys/fs/cgroup/cpuacct/${path}/cpuacct.usage`);
  if (ns !== '') return Number(ns) / 1e9;
  const stat = readFileSync(`/sys/fs/cgroup/${path}/cpu.stat`, 'utf8');
  return Number(/^usage_usec (\d+)/m.exec(stat)?.[1]) / 1e6;
}

export function descendantsOf(pid: number): number[] {
  const children = threadsOf(pid)
    .flatMap((thread) => readProc(`/proc/${pid}/task/${thread}/children`).split(' '))
    .filter((text) => text !== '')
    .map(Number);
  return children.flatMap((child) => [child, ...descendantsOf(child)]);
}

/** Returns the CPU time of a process's descendants, including those that have exited. */
export function toolsCpuSeconds(pid: number): number {
  const ended = (parent: number) => {
    const fields = readProc(`/proc/${parent}/stat`).split(') ')[1]?.split(' ') ?? [];
    return sum(fields.slice(13, 15).map(Number)) / TICKS_PER_SECOND;
  };
  const running = descendantsOf(pid);
  return sum([pid, ...running].map(ended)) + sum(running.map(cpuSeconds));
}

/** Returns the current (`VmRSS`) or peak (`VmHWM`) resident memory. */
export function memoryMiB(pid: number, key: 'VmRSS' | 'VmHWM' = 'VmRSS'): number {
  return fieldMiB(readProc(`/proc/${pid}/status`), key);
}

/** Returns the proportional set size, which divides shared pages among the processes that use them. */
export function pssMiB(pid: number): number {
  return fieldMiB(readProc(`/proc/${pid}/smaps_rollup`), 'Pss');
}

/** Returns the memory of kernel objects on the whole machine. */
export function kernelMiB(): number {
  const text = readProc('/proc/meminfo');
  return sum(['SUnreclaim', 'Percpu', 'VmallocUsed'].map((key) => fieldMiB(text, key)));
}

function fieldMiB(text: string, key: string): number {
  return Number(new RegExp(`^${key}:\\s+(\\d+)`, 'm').exec(text)?.[1] ?? 0) / 1024;
}

export function threadCpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}

export function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  return ((sorted[(values.length - 1) >> 1] ?? 0) + (sorted[values.length >> 1] ?? 0)) / 2;
}

export function bytesText(bytes: number): string {
  if (bytes >= 2 ** 20) return `${(bytes / 2 ** 20).toFixed(1)} MiB`;
  return bytes >= 2 ** 10 ? `${(bytes / 2 ** 10).toFixed(1)} KiB` : `${bytes.toFixed(0)} B`;
}

/** Returns an address in 198.18.0.0/15, which is reserved for benchmarks. Nothing is sent to it. */
export function hostAddress(index: number): string {
  return `198.18.${1 + Math.floor(index / 250)}.${1 + (index % 250)}`;
}
