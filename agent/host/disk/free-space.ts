import { within } from '../../../shared/async/within.ts';
import type { Clock } from '../../../shared/clock.ts';
import {
  type DiskSpace,
  keptFree,
  nearlyFullLevels,
  type PressureSettings,
} from '../../../shared/disk/pressure.ts';
import { formatBinarySize } from '../../../shared/docker/size.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';
import { type LimitedStore, limitBytes } from './limits.ts';

/** The data that is removed to free space, starting with the data that is cheapest to replace. */
const COLLECTION_ORDER = [
  'unused shipped files',
  'context chunks',
  'buildx contexts',
  'build cache',
  'unused images',
  'unsubmitted images',
  'spare images',
  'task logs',
] as const;

type Collectable = (typeof COLLECTION_ORDER)[number];
/** This data cannot be replaced, so it is removed only shortly before writes would fail. */
const LAST_RESORT: Collectable = 'task logs';
/** Removes data. `missingBytes` returns how much space is still needed, which is infinite if inodes are needed. */
type Collect = (missingBytes: () => number) => Promise<unknown>;

export type FreeSpaceDeps = Readonly<{
  /** Returns the space of the file system that holds a path, or that would hold it. */
  read: (path: string) => DiskSpace & Readonly<{ device: number }>;
  settings: PressureSettings;
  clock: Clock;
  log: Log;
}>;

/** A collection starts and ends at these multiples of the level at which a disk is reported as nearly full. */
const COLLECT_BELOW = 1.1;
const COLLECT_UNTIL = 1.25;
/** A collection is repeated after this time, or after writes have used this fraction of the space that was left. */
const REPEAT_MS = 60_000;
const REPEAT_USED_RATIO = 0.1;
/** Maximum time that a write waits for a collection. */
const COLLECTION_WAIT_MS = 120_000;
/** A disk that writes 2 GB/s receives 40 MB between two checks. */
const WATCH_MS = 20;

/** A write was refused, because it would have brought the disk close to disk pressure. */
export class DiskSpaceError extends ShoalError {
  constructor(message: string) {
    super('resource-exhausted', message);
  }
}

/**
 * The check of free space that all of Shoal's own large writes share. When a disk becomes nearly full, it removes data
 * that can be rebuilt. If that is not enough, writes fail before disk pressure begins.
 */
export class FreeSpace {
  readonly #deps: FreeSpaceDeps;
  readonly #collectors = new Map<Collectable, Readonly<{ directory: string; collect: Collect }>>();
  /** The collection in progress, and the result of the last one, by device. */
  readonly #running = new Map<number, Promise<void>>();
  readonly #last = new Map<number, Readonly<{ atMs: number; freeBytes: number }>>();
  readonly #isSpare: boolean;

  constructor(deps: FreeSpaceDeps, isSpare = false) {
    this.#deps = deps;
    this.#isSpare = isSpare;
  }

  /**
   * Returns the check for data that is only stored as a precaution. It removes nothing, and leaves as much space as a collection
   * frees. Such data therefore never starts a collection, and never makes a disk nearly full.
   */
  forSpareData(): FreeSpace {
    return new FreeSpace(this.#deps, true);
  }

  /** Registers a function that frees space on the disk of `directory`. */
  addCollector(name: Collectable, directory: string, collect: Collect): void {
    this.#collectors.set(name, { directory, collect });
    this.#last.clear();
  }

  /** Returns the space of a path's disk, with the amounts that writes must leave free. */
  of(path: string) {
    const disk = this.#deps.read(path);
    const kept = keptFree(disk, this.#deps.settings);
    if (!this.#isSpare) return { ...disk, ...kept };
    const { bytes, inodes } = nearlyFullLevels(disk, this.#deps.settings);
    return {
      ...disk,
      keptBytes: Math.ceil(Math.max(bytes, kept.keptBytes) * COLLECT_UNTIL),
      keptInodes: Math.ceil(Math.max(inodes, kept.keptInodes) * COLLECT_UNTIL),
    };
  }

  /** Returns the maximum size of a store in `directory`. */
  limitBytes(store: LimitedStore, directory: string): number {
    return limitBytes(store, this.#deps.read(directory).totalBytes);
  }

  /** Starts a collection if the disk is becoming nearly full. Resolves when it has ended, and never rejects. */
  async collectIfLow(path: string): Promise<void> {
    const { read, clock, log } = this.#deps;
    try {
      if (this.#missingBytes(path, COLLECT_BELOW) === 0) return;
      const { device, freeBytes } = read(path);
      const last = this.#last.get(device);
      const isDue =
        last === undefined ||
        clock.monotonicMs() - last.atMs >= REPEAT_MS ||
        freeBytes < last.freeBytes * (1 - REPEAT_USED_RATIO);
      if (isDue) await this.#collect(path, 0);
    } catch (error) {
      log.debug('cannot read the free space of a disk', { path, error: messageOf(error) });
    }
  }

  /**
   * Throws `DiskSpaceError` unless `bytes` can be written below `path`, if necessary after a collection.
   * `subject` names the data in the error, as in "the image".
   */
  async require(path: string, subject: string, bytes = 0): Promise<void> {
    if (this.#shortage(path, subject, bytes) === undefined) {
      void this.collectIfLow(path);
      return;
    }
    await within(this.#deps.clock, COLLECTION_WAIT_MS, this.#collect(path, bytes));
    const shortage = this.#shortage(path, subject, bytes);
    if (shortage !== undefined) throw shortage;
  }

  /** Passes chunks through that the caller writes below `path`, and calls `require` for each. */
  async *checked(
    path: string,
    subject: string,
    chunks: AsyncIterable<Uint8Array>,
  ): AsyncGenerator<Uint8Array> {
    for await (const chunk of chunks) {
      await this.require(path, subject, chunk.length);
      yield chunk;
    }
  }

  /**
   * Runs work that writes an unknown amount of data below `path`. Such work cannot wait for a collection, so it is
   * aborted as soon as the space is used up. The call then throws like `require`.
   */
  async watch<T>(
    path: string,
    subject: string,
    outer: AbortSignal | undefined,
    work: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const { clock } = this.#deps;
    await this.require(path, subject);
    const full = new AbortController();
    const check = () => {
      void this.collectIfLow(path);
      try {
        const shortage = this.#shortage(path, subject, 0);
        if (shortage === undefined) timer = clock.after(WATCH_MS, check);
        else full.abort(shortage);
      } catch (error) {
        full.abort(error);
      }
    };
    let timer = clock.after(WATCH_MS, check);
    try {
      const result = await work(outer ? AbortSignal.any([outer, full.signal]) : full.signal);
      timer.cancel();
      await this.require(path, subject);
      return result;
    } catch (error) {
      throw full.signal.aborted ? full.signal.reason : error;
    } finally {
      timer.cancel();
    }
  }

  #shortage(path: string, subject: string, bytes: number): DiskSpaceError | undefined {
    const { freeBytes, keptBytes, freeInodes, keptInodes, totalInodes } = this.of(path);
    const hasBytes = freeBytes - bytes >= keptBytes;
    if (hasBytes && (totalInodes === 0 || freeInodes >= keptInodes)) return undefined;
    const kept = hasBytes ? `${keptInodes} inodes` : formatBinarySize(keptBytes, ' ');
    return new DiskSpaceError(
      `not enough disk space for ${subject}: ${kept} must stay free on the disk of ${path} to avoid disk pressure. Run "shoal node df" to see what uses the disk`,
    );
  }

  /**
   * Returns the space that is missing until `factor` times a level is free after a write. The level is that of a nearly
   * full disk, or for the last resort that at which writes fail.
   */
  #missingBytes(path: string, factor: number, writtenBytes = 0, isLastResort = false): number {
    const disk = this.of(path);
    const levels = isLastResort
      ? { bytes: 0, inodes: 0 }
      : nearlyFullLevels(disk, this.#deps.settings);
    if (disk.freeInodes < Math.max(levels.inodes, disk.keptInodes) * factor && disk.totalInodes > 0)
      return Number.POSITIVE_INFINITY;
    const wantedBytes = Math.max(levels.bytes, disk.keptBytes) * factor + writtenBytes;
    return Math.max(0, Math.ceil(wantedBytes - disk.freeBytes));
  }

  #collect(path: string, writtenBytes: number): Promise<void> {
    const { device } = this.#deps.read(path);
    const running =
      this.#running.get(device) ??
      this.#runCollectors(path, writtenBytes).finally(() => this.#running.delete(device));
    this.#running.set(device, running);
    return running;
  }

  async #runCollectors(path: string, writtenBytes: number): Promise<void> {
    const { read, clock, log } = this.#deps;
    const before = read(path);
    for (const name of COLLECTION_ORDER) {
      const missingBytes = () =>
        this.#missingBytes(path, COLLECT_UNTIL, writtenBytes, name === LAST_RESORT);
      const collector = this.#collectors.get(name);
      if (collector === undefined || missingBytes() === 0) continue;
      try {
        if (read(collector.directory).device === before.device)
          await collector.collect(missingBytes);
      } catch (error) {
        log.warn('failed to free disk space', { data: name, error: messageOf(error) });
      }
    }
    const { freeBytes } = read(path);
    this.#last.set(before.device, { atMs: clock.monotonicMs(), freeBytes });
    if (freeBytes > before.freeBytes) {
      const bytes = freeBytes - before.freeBytes;
      log.info('removed caches, because the disk is nearly full', { path, bytes });
    }
  }
}
