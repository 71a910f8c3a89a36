import { closeSync, openSync, readFileSync, readSync, rmdirSync, writeFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { type CgroupMounts, parseCgroupMounts, parseOomKills } from '../cgroup.ts';
import type { CgroupWrite } from '../limit-change.ts';
import { containerStats, STATS_FILES } from '../stats.ts';
import type { ContainerStats } from '../types.ts';
import { killProcess, textOf } from './processes.ts';

/** Containers whose files are kept open; about ten descriptors each. */
const MAX_OPEN = 256;
const NET_DEV = 'netDev';
const REMOVE_MS = 500;
const REMOVE_DELAY_MS = 10;

export function cgroupMounts(): CgroupMounts {
  return parseCgroupMounts(readFileSync('/proc/self/mountinfo', 'utf8'));
}

/**
 * The cgroup files of containers. Reads are synchronous on purpose: cgroupfs never waits for a disk, and a
 * read through an open descriptor costs a hundredth of a promise-based readFile (measured, 200 containers:
 * 2 to 4 ms against 130 ms).
 */
export class CgroupFiles {
  readonly version: 1 | 2;
  readonly #mounts: CgroupMounts;
  /** By container; the one asked for longest ago is first. */
  readonly #open = new Map<string, Map<string, number>>();
  readonly #buffer = Buffer.allocUnsafe(64 << 10);
  #procStat = openSync('/proc/stat', 'r');

  constructor(mounts: CgroupMounts) {
    this.#mounts = mounts;
    this.version = mounts.version;
  }

  /** Undefined when the cgroup is gone. `pid` is the container's first process. */
  stats(path: string, pid: number, nowMs: number): ContainerStats | undefined {
    const fds = this.#descriptors(path, pid);
    const texts: Record<string, string> = {};
    try {
      for (const [name, fd] of fds) texts[name] = this.#read(fd);
    } catch {
      // ENODEV: the cgroup was removed while its files were open.
      this.forget(path);
      return undefined;
    }
    if (texts.memory === undefined && texts.cpu === undefined) return undefined;
    const machine = { procStat: this.#read(this.#procStat), memoryBytes: totalmem() };
    return containerStats(this.version, texts, texts[NET_DEV] ?? '', machine, nowMs);
  }

  write(path: string, changes: readonly CgroupWrite[]): void {
    for (const { controller, file, value } of changes) {
      writeFileSync(this.#file(controller, path, file), value);
    }
  }

  /** How many processes of the cgroup the kernel killed for lack of memory; 0 when it is gone. */
  oomKills(path: string): number {
    const file = this.version === 1 ? 'memory.oom_control' : 'memory.events';
    try {
      return parseOomKills(readFileSync(this.#file('memory', path, file), 'utf8'));
    } catch {
      return 0;
    }
  }

  /** To be called when a container ends: its descriptors would keep the dead cgroup in memory. */
  forget(path: string): void {
    for (const fd of this.#open.get(path)?.values() ?? []) closeSync(fd);
    this.#open.delete(path);
  }

  /**
   * Removes a cgroup from every hierarchy, and ends what is still in it: an OCI runtime that is killed in the
   * middle of a creation leaves a process that nobody else knows.
   */
  async remove(path: string, withinMs = REMOVE_MS): Promise<void> {
    let left = this.#roots();
    for (let waitedMs = 0; waitedMs < withinMs; waitedMs += REMOVE_DELAY_MS) {
      left = left.filter((root) => !removeOrEnd(join(root, path)));
      if (left.length === 0) return;
      await delay(REMOVE_DELAY_MS);
    }
  }

  close(): void {
    for (const path of [...this.#open.keys()]) this.forget(path);
    if (this.#procStat >= 0) closeSync(this.#procStat);
    this.#procStat = -1;
  }

  #roots(): string[] {
    const mounts = this.#mounts;
    return mounts.version === 2 ? [mounts.root] : [...new Set(cgroupV1Roots())];
  }

  #file(controller: string, path: string, file: string): string {
    const mounts = this.#mounts;
    const root = mounts.version === 2 ? mounts.root : mounts.roots[controller];
    return join(root ?? '/nonexistent', path, file);
  }

  #descriptors(path: string, pid: number): ReadonlyMap<string, number> {
    const known = this.#open.get(path);
    if (known !== undefined) {
      this.#open.delete(path);
      this.#open.set(path, known);
      return known;
    }
    const fds = new Map<string, number>();
    const open = (name: string, file: string) => {
      try {
        fds.set(name, openSync(file, 'r'));
      } catch {
        // A controller that this host lacks counts as zero.
      }
    };
    for (const { name, controller, file } of STATS_FILES[this.version]) {
      open(name, this.#file(controller, path, file));
    }
    if (pid > 0) open(NET_DEV, `/proc/${pid}/net/dev`);
    this.#open.set(path, fds);
    const [oldest] = this.#open.keys();
    if (this.#open.size > MAX_OPEN && oldest !== undefined) this.forget(oldest);
    return fds;
  }

  #read(fd: number): string {
    const length = readSync(fd, this.#buffer, 0, this.#buffer.length, 0);
    return this.#buffer.toString('utf8', 0, length);
  }
}

/** True when the cgroup is gone; else its processes are killed, and it can be removed once they have ended. */
function removeOrEnd(folder: string): boolean {
  try {
    rmdirSync(folder);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EBUSY') return true;
  }
  for (const line of textOf(join(folder, 'cgroup.procs')).split('\n')) {
    // 0 is a process outside of our pid namespace: as an argument of kill it would mean ourselves.
    const pid = Number(line);
    if (pid > 0) killProcess(pid);
  }
  return false;
}

/** Mount points of all v1 hierarchies, named ones too: runc makes a container's cgroup in each. */
function cgroupV1Roots(): string[] {
  return readFileSync('/proc/self/mountinfo', 'utf8')
    .split('\n')
    .filter((line) => / - cgroup2? /.test(line))
    .flatMap((line) => line.split(' ')[4] ?? []);
}
