import { sleep } from '../../shared/clock.ts';
import { messageOf } from '../../shared/errors.ts';
import type { LeaderDeps } from '../model/loop.ts';
import { WakeSignal } from '../model/wake-signal.ts';
import { createAction, updateAction } from '../store/tables.ts';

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
    const { store, writer, clock, log } = this.#deps;
    while (!signal.aborted) {
      await this.#wakeup.wait(signal);
      try {
        await sleep(clock, STORE_INTERVAL_MS, signal);
        this.#wakeup.clear();
        const stored = store.get('sink', this.#id);
        const sink = { id: this.#id, meta: stored?.meta, acknowledgedIndex: this.#index };
        const action =
          stored === undefined ? createAction('sink', sink) : updateAction('sink', sink);
        await writer.write([action], signal);
      } catch (error) {
        if (signal.aborted) return;
        log.debug('failed to store the delivery position of an event sink, retrying', {
          error: messageOf(error),
        });
        this.#wakeup.notify();
      }
    }
  }
}
