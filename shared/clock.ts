/** A pending timer. Cancelling a timer that has already fired is a no-op. */
export interface Timer {
  cancel(): void;
}

/**
 * An injectable clock. `now` returns wall time in milliseconds since the Unix epoch, for timestamps. `monotonicMs`
 * never goes backwards and is for measuring intervals.
 */
export interface Clock {
  now(): number;
  monotonicMs(): number;
  /** Calls `fn` once, after at least `delayMs`. */
  after(delayMs: number, fn: () => void): Timer;
  /**
   * Calls `fn` shortly after each step of the wall clock, until the returned function is called. Timers do not follow
   * steps, so a loop that waits for a wall time must recompute its delay. Clocks that never step can omit this method.
   */
  onStep?(fn: (byMs: number) => void): () => void;
}

/** Resolves after `delayMs`, or rejects with the signal's reason when it aborts first. */
export function sleep(clock: Clock, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) {
      reject(signal.reason);
      return;
    }
    const onAbort = () => {
      timer.cancel();
      reject(signal?.reason);
    };
    const timer = clock.after(delayMs, () => {
      signal?.removeEventListener('abort', onAbort);
      resolve();
    });
    signal?.addEventListener('abort', onAbort, { once: true });
  });
}

/** Resolves after `delayMs`, or as soon as the signal aborts. The caller checks the signal if the difference matters. */
export function sleepOrAbort(clock: Clock, delayMs: number, signal: AbortSignal): Promise<void> {
  // `sleep` rejects for no other reason than the abort.
  return sleep(clock, delayMs, signal).catch(() => undefined);
}

/**
 * Returns the delay to the whole second of the monotonic clock that is nearest to `periodMs` from now. Polling loops
 * that wait this long wake the process together. In an idle process, a wake-up costs more than most polls.
 */
export function alignedMs(clock: Clock, periodMs: number): number {
  const nowMs = clock.monotonicMs();
  return Math.round((nowMs + periodMs) / 1_000) * 1_000 - nowMs;
}
