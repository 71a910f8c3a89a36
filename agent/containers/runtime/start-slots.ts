import { Limiter } from '../../../shared/async/limiter.ts';

/**
 * Limits the number of concurrent container starts. A start blocks for as long as one of its file systems hangs, so each
 * combination of file systems that can hang has its own slots.
 */
export class StartSlots {
  readonly #width: number;
  readonly #limiters = new Map<string, Limiter>();

  constructor(width: number) {
    this.#width = width;
  }

  /** `key` is the result of `hangableFileSystems`. */
  async run<T>(key: string, start: () => Promise<T>, signal: AbortSignal): Promise<T> {
    const limiter = this.#limiters.get(key) ?? new Limiter(this.#width);
    this.#limiters.set(key, limiter);
    try {
      return await limiter.run(start, signal);
    } finally {
      if (!limiter.busy && this.#limiters.get(key) === limiter) this.#limiters.delete(key);
    }
  }
}
