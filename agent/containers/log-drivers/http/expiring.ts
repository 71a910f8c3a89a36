import type { Clock } from '../../../../shared/clock.ts';

export type Lease<T> = Readonly<{ value: T; validMs: number }>;

/**
 * Caches a value and fetches it again after half of its lifetime. Concurrent callers share one fetch, and failures are
 * not cached.
 */
export class Expiring<T> {
  readonly #clock: Clock;
  readonly #fetch: () => Promise<Lease<T>>;
  #cached: Readonly<{ value: T; untilMs: number }> | undefined;
  #fetching: Promise<T> | undefined;

  constructor(clock: Clock, fetch: () => Promise<Lease<T>>) {
    this.#clock = clock;
    this.#fetch = fetch;
  }

  async get(): Promise<T> {
    if (this.#cached && this.#clock.monotonicMs() < this.#cached.untilMs) return this.#cached.value;
    this.#fetching ??= this.#fetch()
      .then(({ value, validMs }) => {
        this.#cached = { value, untilMs: this.#clock.monotonicMs() + validMs / 2 };
        return value;
      })
      .finally(() => {
        this.#fetching = undefined;
      });
    return await this.#fetching;
  }

  forget(): void {
    this.#cached = undefined;
  }
}
