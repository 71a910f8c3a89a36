import type { Clock, Timer } from '../../../shared/clock.ts';
import { ShoalError } from '../../../shared/errors.ts';

/** How long a receiver can be silent while containers are paused for it, and while a temporary copy is kept for it. */
export type ReceiverLimits = Readonly<{ pausedMs: number; copiedMs: number }>;

/**
 * Detects that the receiver of a backup is gone. A lost host closes no connection, and TCP keepalive sends no probes
 * while data is unacknowledged.
 */
export class BackupReceiver {
  readonly #clock: Clock;
  readonly #limits: ReceiverLimits;
  readonly #gone = new AbortController();
  /** Set while the receiver has not taken the last chunk. */
  #waiting: Readonly<{ limitMs: number; timer: Timer }> | undefined;

  constructor(clock: Clock, limits: ReceiverLimits) {
    this.#clock = clock;
    this.#limits = limits;
  }

  /** Aborts when the receiver has neither taken a chunk nor called `renew` within the limit. */
  get gone(): AbortSignal {
    return this.#gone.signal;
  }

  renew(): void {
    if (this.#waiting !== undefined) this.#wait(this.#waiting.limitMs);
  }

  /** Passes chunks on. Only the time during which a chunk waits for the receiver counts toward the limit. */
  async *watch(
    chunks: AsyncIterable<Uint8Array>,
    limit: keyof ReceiverLimits,
  ): AsyncGenerator<Uint8Array> {
    for await (const chunk of chunks) {
      this.#wait(this.#limits[limit]);
      try {
        yield chunk;
      } finally {
        this.#waiting?.timer.cancel();
        this.#waiting = undefined;
      }
    }
  }

  #wait(limitMs: number): void {
    const why = `the receiver of the backup did not respond for ${limitMs / 1000} s`;
    const onTimeout = () => this.#gone.abort(new ShoalError('deadline-exceeded', why));
    this.#waiting?.timer.cancel();
    this.#waiting = { limitMs, timer: this.#clock.after(limitMs, onTimeout) };
  }
}
