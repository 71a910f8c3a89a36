import type { Entry, HardState } from '../../core/types.ts';
import type { Batch, Place, StateRecord } from './content.ts';

/** Rebuilds the log's state from decoded records and checks that their indexes are consistent. */
export class Replay {
  hardState: HardState = { term: 0, vote: undefined, commit: 0 };
  compacted: Place = { index: 0, term: 0 };
  snapshot: Place | undefined;
  /** The entries after `#base`. Earlier entries were in deleted segments. */
  #entries: Entry[] = [];
  #base: Place = { index: 0, term: 0 };
  #started = false;

  get last(): Place {
    const last = this.#entries.at(-1);
    return last === undefined ? this.#base : { index: last.index, term: last.term };
  }

  /** Replays a state record. Returns a description of the inconsistency, or undefined if there is none. */
  state(state: StateRecord): string | undefined {
    if (!this.#started) {
      this.#started = true;
      this.hardState = state.hardState;
      this.compacted = state.compacted;
      this.snapshot = state.snapshot;
      this.#base = state.last;
      return undefined;
    }
    const { index, term } = this.last;
    if (state.last.index === index && state.last.term === term) return undefined;
    return `expected the log to end at entry ${state.last.index} here, but it ends at ${index}`;
  }

  batch(batch: Batch): string | undefined {
    if (!this.#started) return "the segment's initial state record is missing";
    this.hardState = batch.hardState ?? this.hardState;
    if (batch.install !== undefined) {
      this.#entries = [];
      this.#base = batch.install;
      this.compacted = batch.install;
      this.snapshot = batch.install;
    }
    this.snapshot = batch.adopt ?? this.snapshot;
    this.compacted = batch.compact ?? this.compacted;
    const [first] = batch.entries;
    if (first === undefined) return undefined;
    if (first.index > this.last.index + 1) {
      return `entry ${this.last.index + 1} is missing (next is ${first.index})`;
    }
    const kept = first.index - this.#base.index - 1;
    if (kept < 0) {
      // The batch overwrites entries of deleted segments. `entries()` detects if any of those were needed.
      this.#base = { index: first.index - 1, term: 0 };
      this.#entries = [];
    } else this.#entries.length = kept;
    for (const entry of batch.entries) this.#entries.push(entry);
    return undefined;
  }

  /** Returns all entries after the compaction point, or an error message if some are missing. */
  entries(): Entry[] | string {
    const cut = this.compacted.index - this.#base.index;
    if (cut < 0) return `entry ${this.compacted.index + 1} is missing: its segment does not exist`;
    if (cut > this.#entries.length) {
      return `the log ends at ${this.last.index}, but it was compacted up to ${this.compacted.index}`;
    }
    return this.#entries.slice(cut);
  }
}
