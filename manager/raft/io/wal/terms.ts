import type { Place } from './content.ts';

/** Stores the terms of a log's entries with run-length encoding, because the term changes only with the leader. */
export class TermRuns {
  #runs: Place[] = [];

  /** Returns the term of the run that contains `index`, or undefined if it is before the first run. */
  at(index: number): number | undefined {
    return this.#runs.findLast((run) => run.index <= index)?.term;
  }

  /** Records that entries from `index` onwards have `term`, replacing any later runs. */
  from(index: number, term: number): void {
    const last = this.#runs.at(-1);
    if (last !== undefined && last.term === term && last.index <= index) return;
    while ((this.#runs.at(-1)?.index ?? -1) >= index) this.#runs.pop();
    if (this.#runs.at(-1)?.term !== term) this.#runs.push({ index, term });
  }

  /** Discards the runs that end before `index`. */
  forgetBefore(index: number): void {
    const at = this.#runs.findLastIndex((run) => run.index <= index);
    if (at > 0) this.#runs.splice(0, at);
  }

  clear(): void {
    this.#runs = [];
  }
}
