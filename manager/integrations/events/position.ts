import { sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { LeaderDeps } from '../../model/loop/loop.ts';
import { WakeSignal } from '../../model/loop/wake-signal.ts';
import { createAction, updateAction } from '../../store/tables.ts';

/**
 * Minimum interval between writes of a sink's delivery position, each of which is a Raft entry. After a crash, at most
 * this period's events are delivered again.
 */
const STORE_INTERVAL_MS = 2_000;

/** A sink counts as failing after this time, so that a restart of its server is not a problem. */
const FAILING_AFTER_MS = 60_000;

/**
 * The stored record of a sink, from which the next leader resumes. It has the index up to which the sink has acknowledged
 * events, and the error of a sink that keeps failing.
 */
export class Position {
  readonly #deps: LeaderDeps;
  readonly #id: string;
  readonly #wakeup = new WakeSignal();
  #index: number;
  #repeatedAtMs: number;
  #failure: string | undefined;
  /** The monotonic time of the first failed attempt since the last success. */
  #failedAtMs: number | undefined;
  #saving = Promise.resolve(true);

  /** `firstIndex` is the starting position if none is stored. */
  constructor(deps: LeaderDeps, id: string, firstIndex: number) {
    this.#deps = deps;
    this.#id = id;
    const stored = deps.store.get('sink', id);
    this.#index = stored?.acknowledgedIndex ?? firstIndex;
    this.#repeatedAtMs = stored?.repeatedAtMs ?? 0;
    this.#failure = stored?.failure || undefined;
    if (stored === undefined) this.#wakeup.notify();
  }

  get index(): number {
    return this.#index;
  }

  /** When the sink last received the daily repetition of the critical alerts, or 0. */
  get repeatedAtMs(): number {
    return this.#repeatedAtMs;
  }

  /** The error of a sink that keeps failing. It becomes the cause of the problem `sink-failing`. */
  get failure(): string | undefined {
    return this.#failure;
  }

  /** Whether the last attempt failed. */
  get hasFailed(): boolean {
    return this.#failure !== undefined || this.#failedAtMs !== undefined;
  }

  recordRepetition(): void {
    this.#repeatedAtMs = this.#deps.clock.now();
    this.#wakeup.notify();
  }

  recordSuccess(): void {
    this.#failedAtMs = undefined;
    this.#setFailure(undefined);
  }

  /** Records a failed attempt. `waitMs` is the pause that the sink's server requires before the next one. */
  recordFailure(error: string, waitMs = 0): void {
    const nowMs = this.#deps.clock.monotonicMs();
    this.#failedAtMs ??= nowMs;
    const isLasting = nowMs + waitMs - this.#failedAtMs >= FAILING_AFTER_MS;
    if (isLasting || this.#failure !== undefined) this.#setFailure(error);
  }

  /**
   * Advances the position. `shouldPersist` must be false for Raft entries that only store sink positions. Otherwise
   * each write of a position would trigger another write.
   */
  move(index: number, shouldPersist: boolean): void {
    this.#index = index;
    if (shouldPersist) this.#wakeup.notify();
  }

  /** Stores the sink's delivery position whenever it has advanced, until the signal aborts. Never rejects. */
  async keep(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.#wakeup.wait(signal);
      await sleepOrAbort(this.#deps.clock, STORE_INTERVAL_MS, signal);
      if (!signal.aborted) await this.save(signal);
    }
  }

  /** Stores the position now, and reports whether that succeeded. After a failure, `keep` tries again. */
  save(signal: AbortSignal): Promise<boolean> {
    // Concurrent writes would conflict, because both would be based on the same version.
    this.#saving = this.#saving.then(() => this.#write(signal));
    return this.#saving;
  }

  #setFailure(failure: string | undefined): void {
    if (failure !== this.#failure) this.#wakeup.notify();
    this.#failure = failure;
  }

  async #write(signal: AbortSignal): Promise<boolean> {
    const { store, writer, log } = this.#deps;
    if (signal.aborted) return false;
    this.#wakeup.clear();
    const stored = store.get('sink', this.#id);
    const sink = {
      id: this.#id,
      meta: stored?.meta,
      acknowledgedIndex: this.#index,
      failure: this.#failure ?? '',
      repeatedAtMs: this.#repeatedAtMs,
    };
    const action = stored === undefined ? createAction('sink', sink) : updateAction('sink', sink);
    try {
      await writer.write([action], signal);
      return true;
    } catch (error) {
      if (signal.aborted) return false;
      log.debug('failed to store the delivery position of an event sink, retrying', {
        error: messageOf(error),
      });
      this.#wakeup.notify();
      return false;
    }
  }
}
