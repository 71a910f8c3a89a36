import { sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { LeaderDeps } from '../../model/loop.ts';
import { WakeSignal } from '../../model/wake-signal.ts';
import { createAction, updateAction } from '../../store/tables.ts';

/**
 * Minimum interval between writes of a sink's delivery position, each of which is a Raft entry. After a crash, at most
 * this period's events are delivered again.
 */
const STORE_INTERVAL_MS = 2_000;

/** The index up to which a sink has acknowledged events. It is stored so that the next leader can resume from it. */
export class Position {
  readonly #deps: LeaderDeps;
  readonly #id: string;
  readonly #wakeup = new WakeSignal();
  #index: number;
  #saving = Promise.resolve(true);

  /** `firstIndex` is the starting position if none is stored. */
  constructor(deps: LeaderDeps, id: string, firstIndex: number) {
    this.#deps = deps;
    this.#id = id;
    const stored = deps.store.get('sink', id);
    this.#index = stored?.acknowledgedIndex ?? firstIndex;
    if (stored === undefined) this.#wakeup.notify();
  }

  get index(): number {
    return this.#index;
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

  async #write(signal: AbortSignal): Promise<boolean> {
    const { store, writer, log } = this.#deps;
    if (signal.aborted) return false;
    this.#wakeup.clear();
    const stored = store.get('sink', this.#id);
    const sink = { id: this.#id, meta: stored?.meta, acknowledgedIndex: this.#index };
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
