import { readFile, rm } from 'node:fs/promises';
import { doubledMs } from '../../../../shared/async/backoff.ts';
import { Limiter } from '../../../../shared/async/limiter.ts';
import type { Clock, Timer } from '../../../../shared/clock.ts';
import { isShoalError, messageOf } from '../../../../shared/errors.ts';
import { replaceFileSync } from '../../../../shared/io/replace-file.ts';
import type { Log } from '../../../../shared/log.ts';
import type { Container, Runtime } from '../../runtime/types.ts';

const USER_STARTED =
  'a container that uses the volume was started or resumed during the backup or restore';
const RESUME_BACKOFF = { firstMs: 2_000, lastMs: 10_000 };
/** Maximum number of attempts to resume a container. They take about an hour. */
const MAX_RESUME_ATTEMPTS = 360;

type Deps = Readonly<{
  runtime: Pick<Runtime, 'list' | 'pause' | 'unpause'>;
  /** A file in the run directory that lists the paused containers, for the next daemon if this one exits. */
  marker: string;
  clock: Clock;
  log: Log;
}>;

/** `hasPaused` is false if there is no container to resume. */
type Paused = Readonly<{ activity: string; hasPaused: boolean }>;

/**
 * Pauses the containers of a volume while it is read or restored, so that they cannot write meanwhile. Manual and scheduled
 * backups and restores share one instance.
 */
export class PausedUsers {
  readonly #deps: Deps;
  /** Backups take turns, because two volumes can share a container. */
  readonly #turns = new Limiter(1);
  /** Containers that could not be resumed. They stay in the marker until a retry, a backup or the next daemon resumes them. */
  #leftPaused: readonly string[] = [];
  #retry: Timer | undefined;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Resumes the containers that an earlier daemon left paused. Call it at startup. */
  recover(): Promise<void> {
    return this.#turns.run(async () => {
      const ids = await readFile(this.#deps.marker, 'utf8').catch(() => undefined); // Usually there is no file.
      if (ids !== undefined) await this.#resume(ids.split('\n').filter(Boolean));
    });
  }

  /**
   * Yields what `read` yields. The containers resume when it ends, when the signal aborts or after `limitMs`, even if
   * the consumer has stopped reading. Throws at the end if any user of the volume could have written meanwhile.
   * `read` can call `confirm` to run that check earlier.
   */
  async *whilePaused(
    isUser: (container: Container) => boolean,
    limitMs: number,
    signal: AbortSignal,
    read: (
      signal: AbortSignal,
      hasPaused: boolean,
      confirm: () => Promise<void>,
    ) => AsyncIterable<Uint8Array> | Promise<Iterable<Uint8Array>>,
  ): AsyncGenerator<Uint8Array> {
    const done = new AbortController();
    const within = AbortSignal.any([signal, done.signal]);
    const paused = Promise.withResolvers<Paused>();
    const turn = this.#turns
      .run(() => this.#hold(isUser, limitMs, { within, done, onPaused: paused.resolve }), within)
      .catch(paused.reject);
    try {
      const { activity: before, hasPaused } = await paused.promise;
      const confirm = async () => {
        const after = await this.#activity(isUser);
        within.throwIfAborted();
        if (after !== before) throw new Error(USER_STARTED);
      };
      yield* await read(within, hasPaused, confirm);
      await confirm();
    } catch (error) {
      throw within.aborted ? within.reason : error;
    } finally {
      done.abort();
      await turn;
    }
  }

  /** Like `whilePaused`, for work that produces no data. */
  async runPaused(
    isUser: (container: Container) => boolean,
    limitMs: number,
    signal: AbortSignal,
    work: (signal: AbortSignal) => Promise<void>,
  ): Promise<void> {
    await this.whilePaused(isUser, limitMs, signal, (within) => work(within).then(() => [])).next();
  }

  async #hold(
    isUser: (container: Container) => boolean,
    limitMs: number,
    {
      within,
      done,
      onPaused,
    }: Readonly<{ within: AbortSignal; done: AbortController; onPaused(paused: Paused): void }>,
  ): Promise<void> {
    const { runtime, marker, clock } = this.#deps;
    const ended = new Promise((resolve) =>
      within.addEventListener('abort', resolve, { once: true }),
    );
    within.throwIfAborted();
    const running = (await runtime.list()).filter(
      (one) => isUser(one) && one.state.status === 'running',
    );
    const ids = [...this.#leftPaused];
    const tooLong = `the backup would pause the volume's containers for more than ${limitMs / 1000} s: raise --max-pause`;
    const timer =
      running.length === 0 ? undefined : clock.after(limitMs, () => done.abort(new Error(tooLong)));
    try {
      for (const { config } of running) {
        ids.push(config.id);
        replaceFileSync(marker, ids.join('\n'));
        await runtime.pause(config.id);
      }
      const hasPaused = ids.length > 0;
      onPaused({ activity: await this.#activity(isUser), hasPaused });
      // The next backup need not wait for one that has no container to resume.
      if (hasPaused) await ended;
    } finally {
      timer?.cancel();
      await this.#resume(ids);
    }
  }

  /** Returns a string that changes when a user starts or stops. Throws if a user is running. */
  async #activity(isUser: (container: Container) => boolean): Promise<string> {
    const users = (await this.#deps.runtime.list()).filter(
      (one) => isUser(one) && one.state.startedAtMs > 0,
    );
    if (users.some(({ state }) => state.status === 'running')) {
      throw new Error(USER_STARTED);
    }
    return users
      .map(({ config, state }) => `${config.id} ${state.startedAtMs} ${state.status}`)
      .sort()
      .join();
  }

  async #resume(ids: readonly string[], attempt = 1): Promise<void> {
    const { runtime, marker, log } = this.#deps;
    const failed: string[] = [];
    for (const container of new Set(ids)) {
      await runtime.unpause(container).catch((error: unknown) => {
        const isNotPaused =
          isShoalError(error, 'not-found') || isShoalError(error, 'failed-precondition');
        if (!isNotPaused) failed.push(container);
        log.warn('failed to unpause a container after a volume backup', {
          container,
          error: messageOf(error),
        });
      });
    }
    this.#leftPaused = failed;
    this.#retry?.cancel();
    if (failed.length === 0) return await rm(marker, { force: true });
    if (attempt < MAX_RESUME_ATTEMPTS) this.#scheduleRetry(attempt);
    else
      log.error('containers are still paused after a volume backup: run "docker unpause"', {
        containers: failed.join(),
      });
    replaceFileSync(marker, failed.join('\n'));
  }

  #scheduleRetry(failures: number): void {
    const { clock, log } = this.#deps;
    this.#retry = clock.after(doubledMs(failures, RESUME_BACKOFF), () => {
      this.#turns
        .run(() => this.#resume(this.#leftPaused, failures + 1))
        .catch((error: unknown) => {
          log.warn('cannot record the paused containers', { error: messageOf(error) });
        });
    });
  }
}
