import { alignedMs, type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import { MIB, NANO_CPUS_PER_CPU } from '../../../shared/docker/units.ts';
import type { MemoryUser, NodeDescription } from '../../../shared/gen/shoal/v1/objects.ts';
import { SERVICE_ID_LABEL } from '../../../shared/labels/names.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { parseOomKills } from '../runtime/cgroups/cgroup.ts';
import type { ContainerConfig, OomKill, Runtime } from '../runtime/types.ts';
import { CpuMeter } from './cpu.ts';
import { KillLog } from './kills.ts';
import {
  type KernelFiles,
  type MemoryReading,
  readCpuLimit,
  readMemory,
  usedBytesOf,
} from './reading.ts';
import { neededOutsideTasks, SetAside } from './set-aside.ts';
import { type ContainerUse, differMuch, largestUsers, userName } from './users.ts';

export type CapacityReport = Pick<NodeDescription, 'limits' | 'memory' | 'isCpuSaturated'>;

export type CapacityDeps = Readonly<{
  files: KernelFiles;
  cgroupParent(): string;
  hostNanoCpus: number;
  /** Returns a container's peak without the page cache that the kernel has reclaimed since, if that is known. */
  peakOf?(containerId: string): number | undefined;
  runtime: Pick<Runtime, 'list' | 'events'> &
    Readonly<{ cgroupOf(id: string): string | undefined; findOomKills(): void }>;
  clock: Clock;
}>;

const POLL_MS = 5_000;
/** Interval at which the memory of every container is read. */
const SAMPLE_MS = 60_000;
/** Memory is low if less than this share of the node's size is available, and less than MAX_LOW_BYTES. */
const LOW_SHARE = 0.1;
const MAX_LOW_BYTES = 512 * MIB;
/** Low memory ends at this multiple of the threshold. */
const RECOVERY_FACTOR = 1.5;
/** Numbers of consecutive polls after which low memory starts and ends. */
const POLLS = { start: 2, end: 6 };

/** Measures the capacity that this host has for tasks, and records its OOM kills. The report changes rarely, because the managers store it. */
export class CapacityMonitor {
  readonly #deps: CapacityDeps;
  #report: CapacityReport = {};
  readonly #kills = new KillLog();
  readonly #cpu = new CpuMeter();
  #reading: MemoryReading | undefined;
  /** The kernel's count of all OOM kills on the host at the last poll. */
  #hostKills: number | undefined;
  /** The last sample of the containers' memory. */
  #sample: readonly ContainerUse[] = [];
  #largestUsers: MemoryUser[] = [];
  #setAside: SetAside | undefined;
  #sampledAtMs = 0;
  #nanoCpus = 0;
  #isLow = false;
  /** Number of consecutive polls that contradict `#isLow`. */
  #contraryPolls = 0;

  constructor(deps: CapacityDeps) {
    this.#deps = deps;
  }

  get report(): CapacityReport {
    return this.#report;
  }

  /** The result of the last poll. */
  get reading(): MemoryReading | undefined {
    return this.#reading;
  }

  /** The share of the node's CPUs that its containers have used since the previous poll. */
  get containersCpu(): number | undefined {
    return this.#cpu.containersShare;
  }

  /** Follows the host until the signal aborts, and calls `onChange` after each change of the report. */
  async follow(onChange: () => void, signal: AbortSignal): Promise<void> {
    await Promise.all([this.#poll(onChange, signal), this.#followKills(signal)]);
  }

  async refresh(): Promise<void> {
    const { files, hostNanoCpus, runtime, clock } = this.#deps;
    const hostKills = parseOomKills(files.proc('vmstat'));
    if (hostKills !== this.#hostKills) runtime.findOomKills();
    this.#hostKills = hostKills;
    const parent = this.#deps.cgroupParent();
    const reading = readMemory(files, parent);
    this.#reading = reading;
    if (reading === undefined) return;
    const { totalBytes, limited } = reading;
    const isResized = this.#setAside?.totalBytes !== totalBytes;
    const isDue = isResized || clock.monotonicMs() - this.#sampledAtMs >= SAMPLE_MS;
    if (isDue) {
      this.#sampledAtMs = clock.monotonicMs();
      this.#nanoCpus = readCpuLimit(files, parent, hostNanoCpus);
      this.#sample = await this.#readContainers();
      const tasks = this.#sample.filter(({ config }) => config.standalone === undefined);
      const needed = neededOutsideTasks(
        reading,
        tasks.reduce((sum, { bytes }) => sum + bytes, 0),
      );
      if (isResized) this.#setAside = new SetAside(totalBytes, needed);
      else this.#setAside?.add(needed);
    }
    const cores = (this.#nanoCpus || hostNanoCpus) / NANO_CPUS_PER_CPU;
    this.#cpu.read(files, parent, cores, clock.monotonicMs());
    const wasLow = this.#isLow;
    this.#followShortage(reading);
    if (!this.#isLow) this.#largestUsers = [];
    else if (isDue || !wasLow) {
      const users = largestUsers(isDue ? this.#sample : await this.#readContainers(), reading);
      if (differMuch(this.#largestUsers, users)) this.#largestUsers = users;
    }
    const limits = { memoryBytes: limited.length > 0 ? totalBytes : 0, nanoCpus: this.#nanoCpus };
    this.#report = {
      limits: limits.memoryBytes + limits.nanoCpus > 0 ? limits : undefined,
      ...(this.#cpu.isSaturated && { isCpuSaturated: true }),
      memory: {
        setAsideBytes: this.#setAside?.bytes ?? 0,
        isLow: this.#isLow,
        largestUsers: this.#largestUsers,
        kills: this.#kills.report(clock.monotonicMs()),
      },
    };
  }

  async #poll(onChange: () => void, signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps;
    for (;;) {
      await sleepOrAbort(clock, alignedMs(clock, POLL_MS), signal);
      if (signal.aborted) return;
      const before = this.#report;
      await this.refresh();
      if (!sameValue(before, this.#report)) onChange();
    }
  }

  async #followKills(signal: AbortSignal): Promise<void> {
    for await (const event of this.#deps.runtime.events(signal))
      if (event.kind === 'oom' && event.kill) await this.#recordKill(event.config, event.kill);
  }

  async #recordKill(config: ContainerConfig, { count, cause, peakBytes }: OomKill): Promise<void> {
    const { files, clock } = this.#deps;
    const isOwnLimit = cause === 'limit';
    // The limit of a standalone container concerns neither a service nor the node.
    if (isOwnLimit && config.standalone) return;
    const ownPeakBytes = Math.min(peakBytes, this.#deps.peakOf?.(config.id) ?? peakBytes);
    // Read the containers before the total. Otherwise, the memory that the victim frees meanwhile would count for the host.
    const containers = isOwnLimit ? [] : await this.#readContainers();
    const reading = isOwnLimit ? undefined : readMemory(files, this.#deps.cgroupParent());
    // Before Linux 5.19, cgroup v2 records no peak.
    const bytes =
      ownPeakBytes || (this.#sample.find((use) => use.config.id === config.id)?.bytes ?? 0);
    const kills = {
      serviceId: config.standalone ? '' : (config.labels[SERVICE_ID_LABEL] ?? ''),
      name: userName(config),
      limitBytes: isOwnLimit ? config.resources.memoryBytes : 0,
      count,
      lastAtMs: Math.round(clock.now()),
      largestUsers: reading ? largestUsers(containers, reading, { config, bytes }) : [],
      nodeBytes: reading?.totalBytes ?? 0,
    };
    this.#kills.add(kills, clock.monotonicMs());
  }

  #followShortage({ totalBytes, availableBytes }: MemoryReading): void {
    const lowBytes = Math.min(LOW_SHARE * totalBytes, MAX_LOW_BYTES);
    const isLow = availableBytes < (this.#isLow ? RECOVERY_FACTOR : 1) * lowBytes;
    this.#contraryPolls = isLow === this.#isLow ? 0 : this.#contraryPolls + 1;
    if (this.#contraryPolls < (isLow ? POLLS.start : POLLS.end)) return;
    this.#isLow = isLow;
    this.#contraryPolls = 0;
  }

  async #readContainers(): Promise<ContainerUse[]> {
    const { runtime, files } = this.#deps;
    return (await runtime.list()).flatMap(({ config, state }) => {
      const cgroup = state.pid > 0 && runtime.cgroupOf(config.id);
      return cgroup ? { config, bytes: usedBytesOf(files, cgroup) } : [];
    });
  }
}
