import { MIB } from '../../../shared/docker/units.ts';
import type { TaskSize } from '../../../shared/gen/shoal/v1/autoscale.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type { ReadView } from '../../store/types.ts';

/** The memory that the tasks of each service are expected to use. */
export interface Sizes {
  /** A number that changes whenever a result does. */
  readonly version: number;
  /** Returns the learned use of one task. A service without a measurement gets about the median of the others. */
  learnedOf(serviceId: string): number;
  /** Returns by how much a starting task exceeds the learned use. */
  startupOf(serviceId: string): number;
}

export const NO_SIZES: Sizes = { version: 0, learnedOf: () => 0, startupOf: () => 0 };

type Level = 'typicalBytes' | 'peakBytes';

/** Returns the use of a task that has finished its start. Until one has, that is the use during the start. */
export function settledSizeOf(
  size: TaskSize | undefined,
  level: Level = 'peakBytes',
): number | undefined {
  return size && Math.min(size[level], size.settledBytes ?? Infinity);
}

/** Returns the larger of a task's reservation and its service's learned use, which cannot exceed the task's limit. */
export function expectedSizeOf(
  { serviceId, spec }: Pick<Task, 'serviceId' | 'spec'>,
  sizes: Sizes,
  isStarting = false,
): number {
  const { reservations, limits } = spec?.resources ?? {};
  return sizeWithin(
    sizes.learnedOf(serviceId) + (isStarting ? sizes.startupOf(serviceId) : 0),
    reservations?.memoryBytes ?? 0,
    limits?.memoryBytes ?? 0,
  );
}

/** A limit of 0 means none. */
export function sizeWithin(
  learnedBytes: number,
  reservedBytes: number,
  limitBytes: number,
): number {
  return Math.max(reservedBytes, Math.min(learnedBytes, limitBytes || Infinity));
}

/** Sizes are counted by their power of two in MiB. */
const BUCKETS = 32;

/** The stored sizes of all services. */
export class LearnedSizes implements Sizes {
  version = 0;
  /** The size of a service without a measurement. It is a power of two, so that it rarely changes. */
  defaultBytes = 0;
  readonly #level: Level;
  readonly #learned = new Map<string, number>();
  readonly #startups = new Map<string, number>();
  readonly #counts = new Array<number>(BUCKETS).fill(0);

  constructor(level: Level = 'peakBytes') {
    this.#level = level;
  }

  learnedOf(serviceId: string): number {
    return this.#learned.get(serviceId) ?? this.defaultBytes;
  }

  startupOf(serviceId: string): number {
    return this.#startups.get(serviceId) ?? 0;
  }

  load(view: Pick<ReadView, 'all'>): void {
    for (const { id, size } of view.all('autoscaling')) this.learn(id, size);
  }

  isMeasured(serviceId: string): boolean {
    return this.#learned.has(serviceId);
  }

  learn(serviceId: string, size: TaskSize | undefined): void {
    const [before, bytes] = [this.#learned.get(serviceId), settledSizeOf(size, this.#level)];
    const startup = (size?.[this.#level] ?? 0) - (bytes ?? 0);
    if (before === bytes && startup === this.startupOf(serviceId)) return;
    this.version += 1;
    if (startup > 0) this.#startups.set(serviceId, startup);
    else this.#startups.delete(serviceId);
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

  #count(bytes: number, by: 1 | -1): void {
    const bucket = Math.min(BUCKETS - 1, Math.max(0, Math.round(Math.log2(bytes / MIB))));
    this.#counts[bucket] = (this.#counts[bucket] ?? 0) + by;
  }
}
