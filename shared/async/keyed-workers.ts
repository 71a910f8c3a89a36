import type { Clock } from '../clock.ts';

/** The work for one key. */
export type Worker = Readonly<{
  /**
   * Performs the next step, and handles its errors. Returns the delay in milliseconds until the following step, which can
   * be infinite, or undefined if no work is left.
   */
  step: () => Promise<number | undefined>;
  /** Called after the worker has exited and its key is free. */
  onExit?: () => void;
}>;

/** `now` ends the delay before a worker's next step. `soon` only ensures that another step follows. */
export type Urgency = 'now' | 'soon';

type Entry<W> = {
  readonly worker: W;
  readonly done: Promise<void>;
  /** The most urgent request since the last step began. */
  request: Urgency | undefined;
  endDelay: (() => void) | undefined;
};

/** Runs at most one worker for each key, one step at a time, until the worker has no work left or `signal` aborts. */
export class KeyedWorkers<W extends Worker = Worker> {
  readonly #clock: Clock;
  readonly #signal: AbortSignal;
  readonly #entries = new Map<string, Entry<W>>();

  constructor(clock: Clock, signal: AbortSignal) {
    this.#clock = clock;
    this.#signal = signal;
    signal.addEventListener('abort', () => this.wakeAll(), { once: true });
  }

  get size(): number {
    return this.#entries.size;
  }

  has(key: string): boolean {
    return this.#entries.has(key);
  }

  *[Symbol.iterator](): Iterator<[string, W]> {
    for (const [key, { worker }] of this.#entries) yield [key, worker];
  }

  /** Ensures that a step for `key` begins after this call. Calls `create` if the key has no worker. */
  request(key: string, create: () => W, urgency: Urgency = 'now'): void {
    const known = this.#entries.get(key);
    if (known !== undefined) {
      if (urgency === 'now') wake(known);
      else known.request ??= urgency;
      return;
    }
    const entry: Entry<W> = {
      worker: create(),
      // Requests can arrive during a commit, so the first step is deferred.
      done: Promise.resolve().then(() => this.#run(key, entry)),
      request: undefined,
      endDelay: undefined,
    };
    this.#entries.set(key, entry);
  }

  /** Requests an immediate step from every existing worker. */
  wakeAll(): void {
    for (const entry of this.#entries.values()) wake(entry);
  }

  /** Waits until the existing workers have exited. After `signal` aborts, each exits at the end of its current step. */
  async exited(): Promise<void> {
    await Promise.all([...this.#entries.values()].map(({ done }) => done));
  }

  async #run(key: string, entry: Entry<W>): Promise<void> {
    try {
      while (!this.#signal.aborted) {
        entry.request = undefined;
        const delayMs = await entry.worker.step();
        if (delayMs === undefined && entry.request === undefined) break;
        if (delayMs && entry.request !== 'now') await this.#delay(entry, delayMs);
      }
    } finally {
      this.#entries.delete(key);
      entry.worker.onExit?.();
    }
  }

  async #delay(entry: Entry<W>, delayMs: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = delayMs === Infinity ? undefined : this.#clock.after(delayMs, resolve);
    entry.endDelay = resolve;
    await promise;
    entry.endDelay = undefined;
    timer?.cancel();
  }
}

function wake(entry: Entry<Worker>): void {
  entry.request = 'now';
  entry.endDelay?.();
}
