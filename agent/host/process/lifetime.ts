import { messageOf } from '../../../shared/errors.ts';
import type { Log } from '../../../shared/log.ts';

/**
 * Tracks the background work and the cleanup steps of the daemon. Disposal runs the steps in the reverse order of their
 * registration, both at a normal shutdown and after a failed startup.
 */
export class Lifetime implements AsyncDisposable {
  readonly #stop = new AbortController();
  readonly #cleanup = new AsyncDisposableStack();
  readonly #log: Log;

  constructor(log: Log) {
    this.#log = log;
  }

  /** Aborts when the daemon begins to shut down. */
  get signal(): AbortSignal {
    return this.#stop.signal;
  }

  stop(reason: string): void {
    this.#stop.abort(new Error(reason));
  }

  defer(cleanup: () => void | Promise<void>): void {
    this.#cleanup.defer(cleanup);
  }

  /**
   * Waits for `work` during cleanup, so it must finish when `signal` aborts. If it fails before the shutdown, `failure`
   * is logged and the daemon continues.
   */
  background(work: Promise<void>, failure: string): void {
    const finished = work.catch((error: unknown) => {
      if (!this.signal.aborted) this.#log.error(failure, { error: messageOf(error) });
    });
    this.defer(() => {
      this.stop('shoald is shutting down');
      return finished;
    });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#cleanup.disposeAsync();
  }
}
