import type { ChangeBatch } from './types.ts';

/**
 * A buffer of recent change batches for watchers. Each watcher has its own position, so a slow one costs nothing and
 * gets an error if its position is evicted. The limit counts changes rather than batches, because a batch can be large.
 */
export class History {
  readonly #maxChanges: number;
  /** Batches before `#head` have been evicted. The array is compacted only occasionally. */
  #batches: (ChangeBatch | undefined)[] = [];
  #head = 0;
  /** Position of `#batches[0]` in the sequence of all change batches, including the evicted ones. */
  #base = 0;
  #changes = 0;
  #droppedThroughIndex = 0;

  /** `maxChanges` is the number of changes to keep. The latest batch is always kept, regardless of its size. */
  constructor(maxChanges: number) {
    this.#maxChanges = maxChanges;
  }

  push(batch: ChangeBatch): void {
    this.#batches.push(batch);
    this.#changes += batch.changes.length;
    while (this.#changes > this.#maxChanges && this.#head < this.#batches.length - 1) {
      const oldest = this.#batches[this.#head];
      this.#batches[this.#head] = undefined; // release the batch's objects before the array is compacted
      this.#head += 1;
      this.#changes -= oldest?.changes.length ?? 0;
      this.#droppedThroughIndex = oldest?.index ?? this.#droppedThroughIndex;
    }
    if (this.#head > 1024 && this.#head > this.#batches.length / 2) {
      this.#batches = this.#batches.slice(this.#head);
      this.#base += this.#head;
      this.#head = 0;
    }
  }

  /**
   * Adds a batch that summarizes entries replaced by a snapshot. Existing watchers receive it. A new watch cannot start
   * before it, because the individual changes are unknown.
   */
  pushDifference(batch: ChangeBatch): void {
    this.push(batch);
    this.#droppedThroughIndex = batch.index;
  }

  /** Discards all history up to and including `index`, which fails every watcher. */
  clear(index: number): void {
    // Skip one position, so that a watcher that had read every batch gets an error too.
    this.#base += this.#batches.length + 1;
    this.#batches = [];
    this.#head = 0;
    this.#changes = 0;
    this.#droppedThroughIndex = index;
  }

  /** Returns the position of the first batch after index `from`, or undefined if that history has been evicted. */
  positionAfter(from: number): number | undefined {
    if (from < this.#droppedThroughIndex) return undefined;
    let [low, high] = [this.#head, this.#batches.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#batches[middle]?.index ?? 0) > from) high = middle;
      else low = middle + 1;
    }
    return this.#base + low;
  }

  /** Returns the batch at a position, `gone` if it has been evicted, or undefined if it does not exist yet. */
  at(position: number): ChangeBatch | 'gone' | undefined {
    const offset = position - this.#base;
    return offset < this.#head ? 'gone' : this.#batches[offset];
  }
}
