import { Heap } from '../../../../manager/scheduling/scheduler/heap.ts';

type Event = Readonly<{ atMs: number; run: () => void }>;

/** Runs the events of a model in the order of their times. */
export class Timeline {
  nowMs = 0;
  readonly #events = new Heap<Event>([], (a, b) => a.atMs < b.atMs);

  at(atMs: number, run: () => void): void {
    if (atMs < Infinity) this.#events.push({ atMs, run });
  }

  advanceTo(endMs: number): void {
    for (let next = this.#events.peek(); next && next.atMs < endMs; next = this.#events.peek()) {
      this.#events.pop();
      this.nowMs = Math.max(this.nowMs, next.atMs);
      next.run();
    }
    this.nowMs = endMs;
  }
}
