import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';

/** A task can write a file at any time, so a clearance is valid only briefly. */
const CLEARED_MS = 10_000;
/** A task that must not move is inspected again after this time, because connections end and files are deleted. */
const REFUSED_MS = 3_600_000;
/** After this many refusals, no further task of the service is inspected until they expire. */
const MAX_REFUSALS = 10;

/** The results of the inspections of one service's tasks. All times are monotonic. */
export class Clearances {
  readonly #results = new Map<string, Readonly<{ isCleared: boolean; untilMs: number }>>();

  record({ id }: Task, isCleared: boolean, nowMs: number): void {
    this.#results.set(id, { isCleared, untilMs: nowMs + (isCleared ? CLEARED_MS : REFUSED_MS) });
  }

  /** Deletes the expired results. Call it before reading. */
  expire(nowMs: number): void {
    for (const [id, { untilMs }] of this.#results) if (untilMs <= nowMs) this.#results.delete(id);
  }

  isCleared({ id }: Task): boolean {
    return this.#results.get(id)?.isCleared === true;
  }

  /** Returns a function that reports whether a task has to stay on its node. */
  refusals(): (task: Task) => boolean {
    const isServiceRefused = this.#expiries().length >= MAX_REFUSALS;
    return ({ id }) => isServiceRefused || this.#results.get(id)?.isCleared === false;
  }

  /** The time at which the first refusal expires, or infinity. */
  get retryAtMs(): number {
    return Math.min(...this.#expiries());
  }

  #expiries(): number[] {
    return [...this.#results.values()].flatMap(({ isCleared, untilMs }) =>
      isCleared ? [] : untilMs,
    );
  }
}
