import { doubledMs } from '../../../shared/async/backoff.ts';
import { sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { LeaderDeps } from '../../model/loop.ts';

/** `again` continues immediately, `later` after a backoff, and `done` at the next request. */
export type Outcome = 'again' | 'later' | 'done';
/** `now` also ends a backoff, because the cause of the failure may be gone. */
export type Urgency = 'now' | 'soon';

type Worker = { isRequested: boolean; backoff: AbortController; done: Promise<void> };

const RETRY = { firstMs: 2_000, lastMs: 120_000 };

/** Runs at most one sequence of steps for each key, for as long as the key has work. */
export class Workers {
  readonly #deps: Pick<LeaderDeps, 'clock' | 'log'>;
  readonly #signal: AbortSignal;
  readonly #step: (key: string) => Promise<Outcome>;
  readonly #workers = new Map<string, Worker>();

  constructor(
    deps: Pick<LeaderDeps, 'clock' | 'log'>,
    signal: AbortSignal,
    step: (key: string) => Promise<Outcome>,
  ) {
    this.#deps = deps;
    this.#signal = signal;
    this.#step = step;
  }

  request(key: string, urgency: Urgency = 'soon'): void {
    const known = this.#workers.get(key);
    if (known !== undefined) {
      known.isRequested = true;
      if (urgency === 'now') known.backoff.abort();
      return;
    }
    // Requests arrive during a commit, so the first step is deferred.
    const done = Promise.resolve().then(() => this.#run(key, worker));
    const worker: Worker = { isRequested: true, backoff: new AbortController(), done };
    this.#workers.set(key, worker);
  }

  /** Waits for the workers, which end when the signal has aborted. */
  async close(): Promise<void> {
    await Promise.all([...this.#workers.values()].map(({ done }) => done));
  }

  async #run(key: string, worker: Worker): Promise<void> {
    const { clock, log } = this.#deps;
    let failures = 0;
    while (worker.isRequested && !this.#signal.aborted) {
      worker.isRequested = false;
      if (worker.backoff.signal.aborted) worker.backoff = new AbortController();
      const outcome = await this.#step(key).catch((error: unknown): Outcome => {
        if (!this.#signal.aborted) log.warn('retrying a volume', { key, error: messageOf(error) });
        return 'later';
      });
      if (outcome !== 'done') worker.isRequested = true;
      if (outcome !== 'later') continue;
      failures += 1;
      const signal = AbortSignal.any([this.#signal, worker.backoff.signal]);
      await sleepOrAbort(clock, doubledMs(failures, RETRY), signal);
    }
    this.#workers.delete(key);
  }
}
