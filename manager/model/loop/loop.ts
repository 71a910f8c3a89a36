import { backoffMs } from '../../../shared/async/backoff.ts';
import { type Clock, sleep } from '../../../shared/clock.ts';
import { type ErrorCode, isShoalError, messageOf } from '../../../shared/errors.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import type { Log } from '../../../shared/log.ts';
import type { Random } from '../../../shared/random.ts';
import type { ChangeBatch, WatchableStore, Writer } from '../../store/types.ts';
import { sizeOfAction } from '../../store/writer.ts';
import type { Presence } from './presence.ts';

/** The dependencies of every reconciliation loop that runs on the Raft leader. */
export type LeaderDeps = Readonly<{
  store: WatchableStore;
  writer: Writer;
  clock: Clock;
  random: Random;
  log: Log;
  /** If undefined, the stored status of every task counts as current. */
  liveness?: Presence;
}>;

/** A group of actions that must be applied atomically. It is never split across transactions. */
export type Unit = readonly StoreAction[];

/** The result of one iteration (round) of a reconciliation loop. */
export type Round = Readonly<{
  units: readonly Unit[];
  /**
   * The delay until the loop's next iteration if the store does not change. Use 0 if this iteration handled only part
   * of the work, and undefined to wait for a change.
   */
  wakeInMs?: number | undefined;
}>;

/**
 * A reconciler that runs on the leader. It observes changes and computes actions from the current store, which
 * `runLeaderLoop` writes.
 */
export interface LoopBody {
  readonly name: string;
  /**
   * Initializes the reconciler from the whole store. It is called once, before the first `onCommit`. `wake` requests a
   * reconciliation round for events that do not come from the store.
   */
  start(wake: () => void): void;
  /** Called synchronously during a commit, so it should only record what changed. Returns whether a round is needed. */
  onCommit(batch: ChangeBatch): boolean;
  /**
   * Computes the store writes of one reconciliation round. It is synchronous, so that all of its reads see one
   * snapshot.
   */
  decide(): Round;
  /**
   * Called after all writes of a reconciliation round are committed. `wrote` is false if there were none. Returns
   * whether another round is needed.
   */
  committed?(wrote: boolean): boolean;
  /**
   * Called if some or all writes of a reconciliation round may not have been committed. The implementation must requeue
   * the work that `decide` dequeued.
   */
  failed(code: ErrorCode | undefined): void;
}

/** Maximum estimated size of a store transaction. It is below the store's own limit, to allow for estimation error. */
const MAX_WRITE_BYTES = 900 * 1024;
const MAX_WRITE_ACTIONS = 1000;
/** Minimum pause between reconciliation rounds, so that store changes that arrive together are batched. */
const DEBOUNCE_MS = 3;
const MAX_DEBOUNCE_MS = 250;
const CONFLICTS: readonly ErrorCode[] = [
  'out-of-sequence',
  'not-found',
  'already-exists',
  'failed-precondition',
];

/**
 * Runs `body` until `signal` aborts. The first change after an idle period is handled immediately, and later changes
 * are batched into rounds. The pause between rounds is twice the time that `decide` took, up to `MAX_DEBOUNCE_MS`. This
 * limits a loop to about a third of a core, however fast changes arrive. A step of the wall clock also starts a round.
 *
 * After a write conflict, the round is recomputed from fresh state, first immediately and then with growing pauses and
 * smaller transactions. All other errors are retried with backoff. Only the signal ends the loop.
 */
export async function runLeaderLoop(
  deps: LeaderDeps,
  body: LoopBody,
  signal: AbortSignal,
): Promise<void> {
  const { store, clock } = deps;
  const log = deps.log.with({ loop: body.name });
  const wakeup = new TimedWakeSignal(clock);
  const backoff = new Backoff(deps.random);
  const unsubscribe = store.onCommit((batch) => {
    if (body.onCommit(batch)) wakeup.notify();
  });
  const stopWatchingClock = clock.onStep?.(() => wakeup.notify());
  try {
    body.start(() => wakeup.notify());
    wakeup.notify();
    while (!signal.aborted) {
      await wakeup.wait(signal);
      let pauseMs = DEBOUNCE_MS;
      const startMs = clock.monotonicMs();
      try {
        const round = body.decide();
        const elapsedMs = clock.monotonicMs() - startMs;
        pauseMs = Math.min(MAX_DEBOUNCE_MS, Math.max(DEBOUNCE_MS, 2 * elapsedMs));
        for (const actions of batchUnits(round.units, { maxActions: backoff.maxActions })) {
          await deps.writer.write(actions, signal);
        }
        if (body.committed?.(round.units.length > 0)) wakeup.notify();
        backoff.reset();
        if (round.wakeInMs !== undefined) wakeup.notifyIn(round.wakeInMs);
      } catch (error) {
        const code = isShoalError(error) ? error.code : undefined;
        body.failed(code);
        if (signal.aborted) break;
        pauseMs = backoff.next(code);
        const fields = { code, error: messageOf(error), pauseMs };
        if (code === undefined)
          log.error('reconciliation failed', { ...fields, stack: stackOf(error) });
        else if (backoff.failures > 3) log.warn('failed to write reconciliation results', fields);
        else log.debug('failed to write reconciliation results', fields);
        wakeup.notify();
      }
      await sleep(clock, pauseMs, signal);
    }
  } catch (error) {
    if (!signal.aborted) throw error; // Only an aborted wait can throw here.
  } finally {
    unsubscribe();
    stopWatchingClock?.();
    wakeup.close();
  }
}

/**
 * Packs units into transactions, in order. Tasks of one service and spec version differ by only a few hundred bytes, so
 * one of them is encoded to estimate the size of all.
 */
export function batchUnits(
  units: readonly Unit[],
  limits: { maxBytes?: number; maxActions?: number } = {},
): StoreAction[][] {
  const { maxBytes = MAX_WRITE_BYTES, maxActions = MAX_WRITE_ACTIONS } = limits;
  const sizes = new Map<string, number>();
  const writes: StoreAction[][] = [];
  let current: StoreAction[] = [];
  let bytes = 0;
  for (const unit of units) {
    let unitBytes = 0;
    for (const action of unit) unitBytes += sizeOf(action, sizes);
    const full = current.length + unit.length > maxActions || bytes + unitBytes > maxBytes;
    if (current.length > 0 && full) {
      writes.push(current);
      current = [];
      bytes = 0;
    }
    for (const action of unit) current.push(action);
    bytes += unitBytes;
  }
  if (current.length > 0) writes.push(current);
  return writes;
}

const TASK_VARIANCE_BYTES = 512;

function sizeOf(action: StoreAction, sizes: Map<string, number>): number {
  const key = sizeKey(action);
  if (key === undefined) return sizeOfAction(action);
  const known = sizes.get(key);
  if (known !== undefined) return known;
  const size = sizeOfAction(action) + TASK_VARIANCE_BYTES;
  sizes.set(key, size);
  return size;
}

function sizeKey({ action }: StoreAction): string | undefined {
  if (action?.$case !== 'create' && action?.$case !== 'update') return undefined;
  const { kind } = action.value;
  if (kind?.$case !== 'task') return undefined;
  return `${kind.value.serviceId}/${kind.value.specVersion}`;
}

function stackOf(error: unknown): string | undefined {
  return error instanceof Error ? error.stack : undefined;
}

/** Tracks consecutive failures, and derives the next pause and transaction size from them. */
class Backoff {
  failures = 0;
  maxActions = MAX_WRITE_ACTIONS;
  readonly #random: Random;

  constructor(random: Random) {
    this.#random = random;
  }

  reset(): void {
    this.failures = 0;
    this.maxActions = MAX_WRITE_ACTIONS;
  }

  next(code: ErrorCode | undefined): number {
    this.failures += 1;
    const conflict = code !== undefined && CONFLICTS.includes(code);
    // Smaller transactions conflict less often, and they isolate a single object that is too large.
    if ((conflict && this.failures > 1) || code === 'resource-exhausted') {
      this.maxActions = Math.max(1, Math.floor(Math.min(this.maxActions, 1024) / 4));
    }
    const [firstMs, lastMs] = conflict ? [2, 250] : code === undefined ? [500, 30_000] : [20, 2000];
    return backoffMs(this.failures, { firstMs, lastMs }, this.#random);
  }
}

/** A wake-up signal with an optional timer. Pending wake-ups are coalesced into one. */
class TimedWakeSignal {
  readonly #clock: Clock;
  #isSignaled = false;
  #wake: (() => void) | undefined;
  #timer: ReturnType<Clock['after']> | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  notify(): void {
    this.#isSignaled = true;
    this.#wake?.();
  }

  /** Schedules a wake-up, replacing any that was scheduled before. */
  notifyIn(delayMs: number): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    if (delayMs <= 0) this.notify();
    else this.#timer = this.#clock.after(delayMs, () => this.notify());
  }

  /** Waits for a wake-up. Rejects with the signal's reason if it aborts first. */
  wait(signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const done = () => {
        signal.removeEventListener('abort', onAbort);
        this.#wake = undefined;
        this.#isSignaled = false;
        this.#timer?.cancel();
        this.#timer = undefined;
        resolve();
      };
      const onAbort = () => {
        this.#wake = undefined;
        reject(signal.reason);
      };
      if (signal.aborted) return onAbort();
      if (this.#isSignaled) return done();
      this.#wake = done;
      signal.addEventListener('abort', onAbort, { once: true });
    });
  }

  close(): void {
    this.#timer?.cancel();
  }
}
