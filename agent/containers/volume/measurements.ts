import { Limiter } from '../../../shared/async/limiter.ts';
import type { Clock } from '../../../shared/clock.ts';

type Entry<T> = { value: T | undefined; freshUntilMs: number; running: Promise<void> | undefined };
type Limits = Readonly<{ concurrency: number; freshMs: number; waitMs: number }>;

/** A slow measurement is repeated less often, so that measuring a path takes at most a twentieth of the time. */
const REST_RATIO = 20;

/** Caches slow measurements of paths. Each path has at most one in progress, even if that one never finishes. */
export class Measurements<T> {
  readonly #entries = new Map<string, Entry<T>>();
  readonly #limiter: Limiter;
  readonly #limits: Limits;
  readonly #clock: Clock;
  readonly #measure: (path: string) => Promise<T | undefined>;

  constructor(clock: Clock, limits: Limits, measure: (path: string) => Promise<T | undefined>) {
    this.#clock = clock;
    this.#limits = limits;
    this.#limiter = new Limiter(limits.concurrency);
    this.#measure = measure;
  }

  /**
   * Returns the latest value of each path, after a bounded wait for new measurements. The value is undefined if the
   * measurement failed or the first one is unfinished. Other paths are forgotten.
   */
  async of(paths: readonly string[]): Promise<Map<string, T | undefined>> {
    const wanted = new Set(paths);
    for (const [path, { running }] of this.#entries) {
      if (!wanted.has(path) && running === undefined) this.#entries.delete(path);
    }
    const started = paths.flatMap((path) => this.#refresh(path) ?? []);
    if (started.length > 0) {
      const { promise: late, resolve } = Promise.withResolvers<void>();
      const timer = this.#clock.after(this.#limits.waitMs, resolve);
      await Promise.race([Promise.all(started), late]);
      timer.cancel();
    }
    return new Map(paths.map((path) => [path, this.#entries.get(path)?.value]));
  }

  #refresh(path: string): Promise<void> | undefined {
    const entry = this.#entries.get(path) ?? {
      value: undefined,
      freshUntilMs: -1,
      running: undefined,
    };
    this.#entries.set(path, entry);
    if (entry.freshUntilMs > this.#clock.monotonicMs()) return undefined;
    entry.running ??= this.#limiter
      .run(async () => {
        const startMs = this.#clock.monotonicMs();
        entry.value = await this.#measure(path).catch(() => undefined);
        const endMs = this.#clock.monotonicMs();
        entry.freshUntilMs = endMs + Math.max(this.#limits.freshMs, REST_RATIO * (endMs - startMs));
      })
      .finally(() => {
        entry.running = undefined;
      });
    return entry.running;
  }
}
