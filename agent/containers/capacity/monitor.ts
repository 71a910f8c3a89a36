import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import { MIB } from '../../../shared/docker/units.ts';
import { type NodeDescription, NodeMemory } from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import type { Runtime } from '../runtime/types.ts';
import {
  type KernelFiles,
  type MemoryReading,
  readCpuLimit,
  readMemory,
  usedBytesOf,
} from './reading.ts';
import { neededOutsideTasks, SetAside } from './set-aside.ts';

export type CapacityReport = Pick<NodeDescription, 'limits' | 'memory'>;

export type CapacityDeps = Readonly<{
  files: KernelFiles;
  cgroupParent(): string;
  hostNanoCpus: number;
  runtime: Pick<Runtime, 'list'> & Readonly<{ cgroupOf(id: string): string | undefined }>;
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

/** Measures the capacity that this host has for tasks. The report changes rarely, because the managers store it. */
export class CapacityMonitor {
  readonly #deps: CapacityDeps;
  #report: CapacityReport = {};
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

  /** Polls until the signal aborts, and calls `onChange` after each change of the report. */
  async follow(onChange: () => void, signal: AbortSignal): Promise<void> {
    for (;;) {
      await sleepOrAbort(this.#deps.clock, POLL_MS, signal);
      if (signal.aborted) return;
      const before = this.#report;
      await this.refresh();
      if (!sameValue(before, this.#report)) onChange();
    }
  }

  async refresh(): Promise<void> {
    const { files, hostNanoCpus, clock } = this.#deps;
    const parent = this.#deps.cgroupParent();
    const reading = readMemory(files, parent);
    if (reading === undefined) return;
    const { totalBytes, limited } = reading;
    const isResized = this.#setAside?.totalBytes !== totalBytes;
    if (isResized || clock.monotonicMs() - this.#sampledAtMs >= SAMPLE_MS) {
      this.#sampledAtMs = clock.monotonicMs();
      this.#nanoCpus = readCpuLimit(files, parent, hostNanoCpus);
      const sample = neededOutsideTasks(reading, await this.#taskBytes());
      if (isResized) this.#setAside = new SetAside(totalBytes, sample);
      else this.#setAside?.add(sample);
    }
    this.#followShortage(reading);
    const limits = { memoryBytes: limited.length > 0 ? totalBytes : 0, nanoCpus: this.#nanoCpus };
    this.#report = {
      limits: limits.memoryBytes + limits.nanoCpus > 0 ? limits : undefined,
      memory: NodeMemory.fromPartial({
        setAsideBytes: this.#setAside?.bytes ?? 0,
        isLow: this.#isLow,
      }),
    };
  }

  #followShortage({ totalBytes, availableBytes }: MemoryReading): void {
    const lowBytes = Math.min(LOW_SHARE * totalBytes, MAX_LOW_BYTES);
    const isLow = availableBytes < (this.#isLow ? RECOVERY_FACTOR : 1) * lowBytes;
    this.#contraryPolls = isLow === this.#isLow ? 0 : this.#contraryPolls + 1;
    if (this.#contraryPolls < (isLow ? POLLS.start : POLLS.end)) return;
    this.#isLow = isLow;
    this.#contraryPolls = 0;
  }

  async #taskBytes(): Promise<number> {
    const { runtime, files } = this.#deps;
    let sum = 0;
    for (const { config, state } of await runtime.list()) {
      const cgroup = state.pid > 0 && !config.standalone && runtime.cgroupOf(config.id);
      if (cgroup) sum += usedBytesOf(files, cgroup);
    }
    return sum;
  }
}
