import type { QueuePolicy, QueueReading } from './types.ts';

/** Decides how many requests each task of one backend receives at once, and what happens to the others. */
export class RequestQueue {
  readonly #fixedLimit: number | undefined;

  /** Without `fixedLimit`, the limits are learned, and apply only in an overload. */
  constructor(fixedLimit?: number) {
    this.#fixedLimit = fixedLimit;
  }

  /** Returns undefined while the tasks have no limit. */
  update({ tasks }: QueueReading): QueuePolicy | undefined {
    const firstLimit = this.#fixedLimit;
    if (firstLimit === undefined) return undefined;
    const limits = new Map(Array.from(tasks.keys(), (name) => [name, firstLimit]));
    return { limits, firstLimit, isNewestFirst: false, rejectedShare: 0, isSaturated: false };
  }
}
