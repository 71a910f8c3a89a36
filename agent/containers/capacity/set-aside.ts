// Decides how much of a node's memory is not available to tasks.
import { MIB } from '../../../shared/docker/units.ts';
import type { MemoryReading } from './reading.ts';

/** The host and Shoal get at least this share of the host's memory, up to MAX_FLOOR_BYTES. */
const FLOOR_SHARE = 0.1;
const MAX_FLOOR_BYTES = 1024 * MIB;
/** The reported value is a multiple of this share of the node's size. */
const STEP_SHARE = 0.05;
/** The value rises if this many consecutive samples exceed it, so that a short build changes nothing. */
const RISE_SAMPLES = 3;
const FALL_SAMPLES = 15;

/** Returns the part of the node's size that tasks cannot get now. `taskBytes` is what they use together. */
export function neededOutsideTasks(reading: MemoryReading, taskBytes: number): number {
  const { host, limited, totalBytes } = reading;
  const floorBytes = Math.min(FLOOR_SHARE * host.totalBytes, MAX_FLOOR_BYTES);
  // The floor applies to the host's memory. A limit that leaves more than that to the host needs no second allowance.
  const forTasks = [
    host.totalBytes - Math.max(floorBytes, host.usedBytes - taskBytes),
    ...limited.map((pool) => pool.totalBytes - Math.max(0, pool.usedBytes - taskBytes)),
  ];
  return totalBytes - Math.min(...forTasks);
}

/** Smooths the samples of `neededOutsideTasks` for a node of one size, because each change costs a Raft write. */
export class SetAside {
  readonly totalBytes: number;
  readonly #stepBytes: number;
  #samples: number[] = [];
  #bytes: number;

  constructor(totalBytes: number, firstSample: number) {
    this.totalBytes = totalBytes;
    this.#stepBytes = MIB * Math.max(1, Math.floor((STEP_SHARE * totalBytes) / MIB));
    this.#bytes = this.#roundedUp(firstSample);
  }

  get bytes(): number {
    return this.#bytes;
  }

  add(sample: number): void {
    const samples = [...this.#samples, sample].slice(-FALL_SAMPLES);
    this.#samples = samples;
    const [lowest, highest] = [Math.min(...samples.slice(-RISE_SAMPLES)), Math.max(...samples)];
    if (samples.length >= RISE_SAMPLES && lowest > this.#bytes + this.#stepBytes / 2)
      this.#bytes = this.#roundedUp(lowest);
    else if (samples.length === FALL_SAMPLES && highest <= this.#bytes - this.#stepBytes)
      this.#bytes = this.#roundedUp(highest);
  }

  #roundedUp(bytes: number): number {
    const steps = Math.max(1, Math.ceil(bytes / this.#stepBytes));
    return Math.min(this.totalBytes, steps * this.#stepBytes);
  }
}
