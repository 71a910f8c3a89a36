import type { Clock } from '../../../../shared/clock.ts';

/** The time for which a reading is reused. Slow pages and long polls cause queries too, so a calm task is read less often. */
const REUSE_MS = { usual: 200, calm: 700 } as const;
/** A task is calm after this time of queries without a backlog. No proxy limits it any more by then. */
const CALM_AFTER_MS = 2_000;
/** A task is forgotten after this time without a reading. */
const EXPIRY_MS = 1_500;

type Reading = Readonly<{ backlog: number; atMs: number; calmAtMs: number }>;

/** Shares the readings of each task's backlog among all proxies, so that their number does not raise the cost. */
export class BacklogReadings {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  /** The oldest reading is first. */
  readonly #readings = new Map<string, Reading>();

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  /** Returns the recent reading with this key, or calls `read`. */
  get(key: string, read: () => number): number {
    const atMs = this.#clock.monotonicMs();
    for (const [each, reading] of this.#readings) {
      if (atMs - reading.atMs < EXPIRY_MS) break;
      this.#readings.delete(each);
    }
    const known = this.#readings.get(key);
    if (known && atMs - known.atMs < REUSE_MS[known.atMs < known.calmAtMs ? 'usual' : 'calm'])
      return known.backlog;
    const backlog = read();
    const calmAtMs = known && backlog === 0 ? known.calmAtMs : atMs + CALM_AFTER_MS;
    this.#readings.delete(key);
    this.#readings.set(key, { backlog, atMs, calmAtMs });
    return backlog;
  }
}
