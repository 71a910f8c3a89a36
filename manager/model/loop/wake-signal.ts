/** A wake-up signal for one waiting loop. Calls to `notify` while the loop is not waiting are coalesced into one. */
export class WakeSignal {
  #isSignaled = false;
  #wake: (() => void) | undefined;

  notify(): void {
    this.#isSignaled = true;
    this.#wake?.();
  }

  /** Clears a pending wake-up, because the work that it requested is already being done. */
  clear(): void {
    this.#isSignaled = false;
  }

  /** Waits for the next wake-up, or resolves immediately if one is pending. Also resolves when the signal aborts. */
  wait(signal?: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const done = () => {
        signal?.removeEventListener('abort', done);
        this.#wake = undefined;
        this.#isSignaled = false;
        resolve();
      };
      if (this.#isSignaled || signal?.aborted) {
        done();
        return;
      }
      this.#wake = done;
      signal?.addEventListener('abort', done, { once: true });
    });
  }
}
