import type { ChangeBatch } from './types.ts';

export type HistoryLimits = Readonly<{
  /** Number of changes that are always kept. The same number of changes other than to tasks is also kept. */
  changes: number;
  /** Number of changes that are kept while an open watcher has not read them. */
  unreadChanges: number;
}>;

/** Only this share of `unreadChanges` can be changes to objects other than tasks, because these can be much larger. */
const OTHERS_SHARE = 1 / 8;

/** The position of one watcher, which has read all batches up to and including `index`. */
export type Reader = { index: number; readonly needsTasks: boolean };

/**
 * A buffer of recent change batches for watchers. The limits count changes rather than batches, because a batch can be
 * large. Most changes are to tasks, and events do not use them. A batch therefore loses its task changes first, and its
 * other changes stay for longer.
 */
export class History {
  readonly #limits: HistoryLimits;
  /** The complete batches. The latest batch is kept regardless of its size. */
  readonly #complete = new BatchQueue();
  /** The batches before `#complete`, without their task changes. */
  readonly #older = new BatchQueue();
  /** Number of changes in both queues that are not to tasks. */
  #others = 0;
  /** Index of the last restored snapshot. The individual changes before it are unknown. */
  #restoredIndex = 0;
  readonly #readers = new Set<Reader>();

  constructor(limits: HistoryLimits) {
    this.#limits = limits;
  }

  get hasReaders(): boolean {
    return this.#readers.size > 0;
  }

  push(batch: ChangeBatch): void {
    this.#complete.push(batch);
    for (const { table } of batch.changes) if (table !== 'task') this.#others += 1;
    this.#trimOlder();
    while (this.#complete.length > 1 && this.#isCompleteFull()) this.#dropOldestTasks();
  }

  /**
   * Adds a batch that summarizes entries replaced by a snapshot. Existing watchers receive it. A new watch cannot start
   * before it, because the individual changes are unknown.
   */
  pushDifference(batch: ChangeBatch): void {
    this.push(batch);
    this.#restoredIndex = batch.index;
    // A very large difference would keep two copies of the state alive, so it is not kept even as the latest batch.
    while (this.#complete.length > 0 && this.#isCompleteFull()) this.#dropOldestTasks();
  }

  /** Registers a watcher that starts after index `from`. Returns undefined if that history has been evicted. */
  open(from: number, needsTasks: boolean): Reader | undefined {
    const reader = { index: from, needsTasks };
    if (from < this.#restoredIndex || this.#hasLost(reader)) return undefined;
    this.#readers.add(reader);
    return reader;
  }

  close(reader: Reader): void {
    this.#readers.delete(reader);
  }

  /** Returns the reader's next batch, `gone` if it has been evicted, or undefined if it does not exist yet. */
  read(reader: Reader): ChangeBatch | 'gone' | undefined {
    if (this.#hasLost(reader)) return 'gone';
    const batch = this.#older.after(reader.index) ?? this.#complete.after(reader.index);
    if (batch !== undefined) reader.index = batch.index;
    return batch;
  }

  #hasLost({ index, needsTasks }: Reader): boolean {
    return index < (needsTasks ? this.#complete : this.#older).droppedIndex;
  }

  #isCompleteFull(): boolean {
    const { changes, unreadChanges } = this.#limits;
    if (this.#complete.changes <= changes) return false;
    if (this.#complete.changes > unreadChanges) return true;
    return this.#others > this.#maxUnreadOthers() || !this.#isOldestUnread(this.#complete, true);
  }

  #dropOldestTasks(): void {
    const batch = this.#complete.shift();
    const rest = batch && withoutTasks(batch);
    if (rest === undefined) return;
    this.#older.push(rest);
    this.#trimOlder();
  }

  #trimOlder(): void {
    while (this.#older.length > 0 && this.#others > this.#limits.changes) {
      const isWithinLimit = this.#others <= this.#maxUnreadOthers();
      if (isWithinLimit && this.#isOldestUnread(this.#older, false)) return;
      this.#others -= this.#older.shift()?.changes.length ?? 0;
    }
  }

  #maxUnreadOthers(): number {
    return Math.max(this.#limits.changes, this.#limits.unreadChanges * OTHERS_SHARE);
  }

  /** Reports whether a watcher of the given kind would fail if the oldest batch of the queue were evicted. */
  #isOldestUnread(queue: BatchQueue, needsTasks: boolean): boolean {
    const oldestIndex = queue.oldest?.index ?? 0;
    for (const reader of this.#readers) {
      if (reader.needsTasks !== needsTasks || this.#hasLost(reader)) continue;
      if (reader.index < oldestIndex) return true;
    }
    return false;
  }
}

/** Returns the batch without its task changes, or undefined if it has no other changes. */
function withoutTasks(batch: ChangeBatch): ChangeBatch | undefined {
  const changes = batch.changes.filter(({ table }) => table !== 'task');
  if (changes.length === 0) return undefined;
  if (changes.length === batch.changes.length) return batch;
  const positions = batch.changes.flatMap(({ table }, at) => (table === 'task' ? [] : [at]));
  return { ...batch, changes, positions };
}

/** A queue of batches in index order. */
class BatchQueue {
  /** Total number of changes in the queue. */
  changes = 0;
  /** Index of the last batch that was removed. */
  droppedIndex = 0;
  /** Batches before `#head` have been removed. The array is compacted only occasionally. */
  #batches: (ChangeBatch | undefined)[] = [];
  #head = 0;

  get length(): number {
    return this.#batches.length - this.#head;
  }

  get oldest(): ChangeBatch | undefined {
    return this.#batches[this.#head];
  }

  push(batch: ChangeBatch): void {
    this.#batches.push(batch);
    this.changes += batch.changes.length;
  }

  shift(): ChangeBatch | undefined {
    const { oldest } = this;
    if (oldest === undefined) return undefined;
    this.#batches[this.#head] = undefined; // Release the batch's objects before the array is compacted.
    this.#head += 1;
    this.changes -= oldest.changes.length;
    this.droppedIndex = oldest.index;
    if (this.#head > 1024 && this.#head > this.#batches.length / 2) {
      this.#batches = this.#batches.slice(this.#head);
      this.#head = 0;
    }
    return oldest;
  }

  /** Returns the first batch with a higher index. */
  after(index: number): ChangeBatch | undefined {
    let [low, high] = [this.#head, this.#batches.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#batches[middle]?.index ?? 0) > index) high = middle;
      else low = middle + 1;
    }
    return this.#batches[low];
  }
}
