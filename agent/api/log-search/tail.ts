import { byTime, type Timed } from './order.ts';

const MAX_BYTES = 32 << 20;
const BATCH_BYTES = 256 << 10;

export const TAIL_TOO_LARGE = `the last lines exceed ${MAX_BYTES >> 20} MiB, so the oldest are missing: select a time range instead of a number of lines`;

/** Keeps the newest entries of a log, up to a number and a total size. */
export class Tail<E extends Timed> {
  readonly #count: number;
  readonly #bytesOf: (entry: E) => number;
  entries: readonly E[] = [];
  /** Whether the size limit has removed entries that were within the number. */
  isCut = false;

  constructor(count: number, bytesOf: (entry: E) => number) {
    this.#count = count;
    this.#bytesOf = bytesOf;
  }

  /** The time that an entry must exceed to be kept. */
  get floor(): string {
    const isFull = this.isCut || this.entries.length === this.#count;
    return (isFull && this.entries[0]?.Time) || '';
  }

  /** Adds sorted entries that follow all others. */
  addLater(entries: readonly E[]): void {
    if (entries.length > 0) this.#keep([...this.entries, ...entries]);
  }

  /** Adds the entries of another tail. They precede the entries of this tail that have the same time. */
  addEarlier(other: Tail<E>): void {
    if (other.entries.length > 0) this.#keep([...other.entries, ...this.entries].sort(byTime));
    this.isCut ||= other.isCut && this.entries.length < this.#count;
  }

  /** Yields the entries in batches that are small enough to encode without delaying other work. */
  *batches(): Generator<readonly E[]> {
    let [start, bytes] = [0, 0];
    for (const [index, entry] of this.entries.entries()) {
      bytes += this.#bytesOf(entry);
      if (bytes < BATCH_BYTES) continue;
      yield this.entries.slice(start, index + 1);
      [start, bytes] = [index + 1, 0];
    }
    yield this.entries.slice(start);
  }

  #keep(sorted: readonly E[]): void {
    const last = sorted.slice(Math.max(0, sorted.length - this.#count));
    let bytes = 0;
    const excess = last.findLastIndex((entry) => {
      bytes += this.#bytesOf(entry);
      return bytes > MAX_BYTES;
    });
    this.entries = last.slice(excess + 1);
    this.isCut = (this.isCut || excess >= 0) && this.entries.length < this.#count;
  }
}
