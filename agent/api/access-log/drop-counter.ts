/** For each numbered sequence of lines, the highest number plus one, and how many lines were received or reported as lost. */
export type Sequences = Readonly<Record<string, readonly [end: number, accounted: number]>>;

/** More than the frontends of the current worker and of all old workers. */
const MAX_SEQUENCES = 256;
/** Each thread of a worker can be late with one line. */
const MAX_LATE_LINES = 16;

/**
 * Counts lost lines from the gaps in their numbers. That covers a full pipe as well as a buffer that was overwritten.
 * The lines of several threads arrive slightly out of order, so a small gap counts only if it outlasts one period.
 */
export class DropCounter {
  readonly #sequences = new Map<string, { end: number; accounted: number; suspected: number }>();

  constructor(saved: Sequences = {}) {
    for (const [key, [end, accounted]] of Object.entries(saved)) {
      this.#sequences.set(key, { end, accounted, suspected: 0 });
    }
  }

  get saved(): Sequences {
    return Object.fromEntries(
      Array.from(this.#sequences, ([key, { end, accounted }]) => [key, [end, accounted]]),
    );
  }

  /** Records a line. Numbers start at 0. */
  note(key: string, number: number): void {
    const sequence = this.#sequences.get(key) ?? { end: 0, accounted: 0, suspected: 0 };
    sequence.end = Math.max(sequence.end, number + 1);
    sequence.accounted += 1;
    // The order of the map is that of the latest use.
    this.#sequences.delete(key);
    this.#sequences.set(key, sequence);
    const [oldest = ''] = this.#sequences.keys();
    if (this.#sequences.size > MAX_SEQUENCES) this.#sequences.delete(oldest);
  }

  /** Returns the number of lines that are certainly lost and have not been reported yet. */
  take(isEndOfPeriod: boolean): number {
    let lost = 0;
    for (const sequence of this.#sequences.values()) {
      const missing = Math.max(sequence.end - sequence.accounted, 0);
      const outlasting = isEndOfPeriod ? Math.min(missing, sequence.suspected) : 0;
      const confirmed = missing > MAX_LATE_LINES ? missing : outlasting;
      sequence.accounted += confirmed;
      if (isEndOfPeriod || confirmed > 0) sequence.suspected = missing - confirmed;
      lost += confirmed;
    }
    return lost;
  }
}
