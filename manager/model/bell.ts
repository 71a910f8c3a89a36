/** A wake-up signal for one waiting loop. Calls to `ring` while the loop is not waiting are coalesced into one. */
export class Bell {
  #isRung = false;
  #wake: (() => void) | undefined;

  ring(): void {
    this.#isRung = true;
    this.#wake?.();
  }

  /** Clears a pending wake-up, because the work that it requested is already being done. */
  hush(): void {
    this.#isRung = false;
  }

  /** Waits for the next wake-up, or resolves immediately if one is pending. Also resolves when the signal aborts. */
  heard(signal?: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const done = () => {
        signal?.removeEventListener('abort', done);
        this.#wake = undefined;
        this.#isRung = false;
        resolve();
      };
      if (this.#isRung || signal?.aborted) {
        done();
        return;
      }
      this.#wake = done;
      signal?.addEventListener('abort', done, { once: true });
    });
  }
}
