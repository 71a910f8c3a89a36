import { MIB } from '../../../shared/docker/units.ts';
import type { TaskSize } from '../../../shared/gen/shoal/v1/autoscale.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';

/** The memory that the tasks of each service are expected to use. */
export interface Sizes {
  /** A number that changes whenever a result does. */
  readonly version: number;
  /** Returns the learned use of one task. A service without a measurement gets about the median of the others. */
  learnedOf(serviceId: string): number;
  /** Returns by how much the learned use exceeds the service's reservation. */
  excessOf(serviceId: string): number;
}

export const NO_SIZES: Sizes = { version: 0, learnedOf: () => 0, excessOf: () => 0 };

/** Returns the larger of a task's reservation and its service's learned use, which cannot exceed the task's limit. */
export function expectedSizeOf({ serviceId, spec }: Task, sizes: Sizes): number {
  const { reservations, limits } = spec?.resources ?? {};
  const learned = Math.min(sizes.learnedOf(serviceId), limits?.memoryBytes || Infinity);
  return Math.max(reservations?.memoryBytes ?? 0, learned);
}

/** Sizes are counted by their power of two in MiB. */
const BUCKETS = 32;

/** The stored sizes and the declared resources of all services. */
export class LearnedSizes implements Sizes {
  version = 0;
  /** The size of a service without a measurement. It is a power of two, so that it rarely changes. */
  defaultBytes = 0;
  readonly #level: 'typicalBytes' | 'peakBytes';
  readonly #learned = new Map<string, number>();
  readonly #declared = new Map<string, Readonly<{ reservedBytes: number; limitBytes: number }>>();
  readonly #counts = new Array<number>(BUCKETS).fill(0);

  constructor(level: 'typicalBytes' | 'peakBytes' = 'peakBytes') {
    this.#level = level;
  }

  learnedOf(serviceId: string): number {
    return this.#learned.get(serviceId) ?? this.defaultBytes;
  }

  excessOf(serviceId: string): number {
    const learned = this.learnedOf(serviceId);
    const declared = learned === 0 ? undefined : this.#declared.get(serviceId);
    if (declared === undefined) return learned;
    return Math.max(0, Math.min(learned, declared.limitBytes || Infinity) - declared.reservedBytes);
  }

  isMeasured(serviceId: string): boolean {
    return this.#learned.has(serviceId);
  }

  learn(serviceId: string, size: TaskSize | undefined): void {
    const [before, bytes] = [this.#learned.get(serviceId), size?.[this.#level]];
    if (before === bytes) return;
    this.version += 1;
    if (before !== undefined) this.#count(before, -1);
    if (bytes === undefined) this.#learned.delete(serviceId);
    else {
      this.#learned.set(serviceId, bytes);
      this.#count(bytes, 1);
    }
    let left = this.#learned.size / 2;
    const median = this.#counts.findIndex((count) => {
      left -= count;
      return count > 0 && left <= 0;
    });
    this.defaultBytes = median < 0 ? 0 : 2 ** median * MIB;
  }

  /** Records the memory reservation and limit of a service. A value of 0 means none. */
  declare(serviceId: string, reservedBytes: number, limitBytes: number): void {
    const before = this.#declared.get(serviceId);
    if ((before?.reservedBytes ?? 0) === reservedBytes && (before?.limitBytes ?? 0) === limitBytes)
      return;
    const excess = this.excessOf(serviceId);
    if (reservedBytes + limitBytes === 0) this.#declared.delete(serviceId);
    else this.#declared.set(serviceId, { reservedBytes, limitBytes });
    if (this.excessOf(serviceId) !== excess) this.version += 1;
  }

  #count(bytes: number, by: 1 | -1): void {
    const bucket = Math.min(BUCKETS - 1, Math.max(0, Math.round(Math.log2(bytes / MIB))));
    this.#counts[bucket] = (this.#counts[bucket] ?? 0) + by;
  }
}
