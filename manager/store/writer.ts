import type { Clock } from '../../shared/clock.ts';
import { isShoalError, ShoalError } from '../../shared/errors.ts';
import { type StoreAction, StoreTransaction } from '../../shared/gen/shoal/v1/store.ts';
import { newId } from '../../shared/ids.ts';
import { sameValue } from '../../shared/model/equal.ts';
import type { Random } from '../../shared/random.ts';
import type { Consensus } from '../raft/client/consensus.ts';
import { migrationTransaction } from './migration.ts';
import { checkStarts } from './start-gate.ts';
import { checkStops } from './stop-gate.ts';
import type { Outcome } from './store.ts';
import type { ReadView, Writer } from './types.ts';

/** Maximum encoded size of a transaction. This is Swarm's limit and is well below the Raft message limit. */
const MAX_TRANSACTION_BYTES = 1.5 * 1024 * 1024;
/** Maximum encoded size of an object. It must fit into a 1 MiB snapshot chunk along with the chunk's own fields. */
const MAX_OBJECT_BYTES = 1024 * 1024 - 1024;
/** Maximum actions per transaction when splitting, so that applying one does not stall a replica. */
const MAX_BATCH_ACTIONS = 1000;

/** Reports transaction outcomes to the writer. The store implements it. */
export interface OutcomeSource extends Pick<ReadView, 'get' | 'tasksOfService' | 'format'> {
  readonly index: number;
  onOutcome(listener: (id: string, outcome: Outcome) => void): () => void;
  reverted(actions: readonly StoreAction[]): StoreAction[] | undefined;
}

export type StoreWriterDeps = Readonly<{
  consensus: Pick<Consensus, 'propose'>;
  store: OutcomeSource;
  clock: Clock;
  random: Random;
}>;

/** Proposes transactions and returns each outcome to its caller. */
export class StoreWriter implements Writer {
  readonly #consensus: Pick<Consensus, 'propose'>;
  readonly #store: OutcomeSource;
  readonly #clock: Clock;
  /** Random prefix for transaction ids, so that they never match those of other managers or earlier runs. */
  readonly #prefix: string;
  #count = 0;
  /** Outcomes of the proposals in flight, by transaction id. Consensus limits their number. */
  readonly #pending = new Map<string, Outcome | undefined>();

  constructor(deps: StoreWriterDeps) {
    this.#consensus = deps.consensus;
    this.#store = deps.store;
    this.#clock = deps.clock;
    this.#prefix = newId(deps.random).slice(-12);
    this.#store.onOutcome((id, outcome) => {
      if (this.#pending.has(id)) this.#pending.set(id, outcome);
    });
  }

  async write(actions: readonly StoreAction[], signal?: AbortSignal): Promise<number> {
    if (actions.length === 0) return this.#store.index;
    checkStops(this.#store, actions);
    checkStarts(this.#store, actions);
    const reverted = this.#store.reverted(actions);
    if (reverted === undefined) return this.#propose({ actions: [...actions] }, signal);
    const { format } = this.#store;
    try {
      return await this.#propose({ actions: reverted, revertedTo: format }, signal);
    } catch (error) {
      // A migration that was committed in the meantime has rejected the reverted objects.
      const isMigrated = isShoalError(error, 'out-of-sequence') && this.#store.format !== format;
      // A concurrent write has stored an object that readers already saw. The caller expects another error, or none.
      const isOvertaken =
        isShoalError(error, 'already-exists') &&
        !sameValue(reverted, this.#store.reverted(actions));
      if (!isMigrated && !isOvertaken) throw error;
      return this.write(actions, signal);
    }
  }

  /** Commits the migration of the store to `format`. All managers must support that format. */
  migrate(format: number, signal?: AbortSignal): Promise<number> {
    return this.#propose(migrationTransaction(format), signal);
  }

  async #propose(
    content: Omit<StoreTransaction, 'id' | 'atMs'>,
    signal: AbortSignal | undefined,
  ): Promise<number> {
    this.#count += 1;
    const id = this.#prefix + this.#count.toString(36);
    const data = encodeTransaction({ id, atMs: this.#clock.now(), ...content });
    this.#pending.set(id, undefined);
    try {
      await this.#consensus.propose(data, signal);
      return this.#settle(id);
    } catch (error) {
      // Leadership can be lost after the append. If the entry was applied here anyway, its outcome is known.
      if (isShoalError(error, 'unknown-outcome') && this.#pending.get(id) !== undefined) {
        return this.#settle(id);
      }
      throw error;
    } finally {
      this.#pending.delete(id);
    }
  }

  #settle(id: string): number {
    const outcome = this.#pending.get(id);
    if (outcome === undefined) {
      throw new ShoalError(
        'internal',
        `transaction ${id} was committed, but was not applied on this manager`,
      );
    }
    if (outcome.kind === 'rejected') throw new ShoalError(outcome.code, outcome.message);
    return outcome.index;
  }
}

/**
 * Splits actions into transactions within both limits, preserving their order. Use it only for independent actions,
 * because each transaction is atomic but the sequence is not.
 */
export function splitActions(
  actions: readonly StoreAction[],
  limits: { maxBytes?: number; maxActions?: number } = {},
): StoreAction[][] {
  const maxBytes = limits.maxBytes ?? MAX_TRANSACTION_BYTES / 2;
  const maxActions = limits.maxActions ?? MAX_BATCH_ACTIONS;
  const batches: StoreAction[][] = [];
  let batch: StoreAction[] = [];
  let size = 0;
  for (const action of actions) {
    const bytes = sizeOfAction(action);
    if (batch.length > 0 && (batch.length >= maxActions || size + bytes > maxBytes)) {
      batches.push(batch);
      batch = [];
      size = 0;
    }
    batch.push(action);
    size += bytes;
  }
  if (batch.length > 0) batches.push(batch);
  return batches;
}

/** Writes the actions as consecutive transactions and stops at the first failure. */
export async function writeInBatches(
  writer: Writer,
  actions: readonly StoreAction[],
  signal?: AbortSignal,
): Promise<void> {
  for (const batch of splitActions(actions)) await writer.write(batch, signal);
}

function encodeTransaction(transaction: StoreTransaction): Uint8Array {
  const { actions } = transaction;
  // An unknown action stops every replica, so it must never reach the log.
  if (actions.some(({ action }) => action === undefined)) {
    throw new ShoalError('internal', 'cannot write an empty action to the store');
  }
  const data = StoreTransaction.encode(transaction).finish();
  if (data.length <= MAX_OBJECT_BYTES) return data;
  for (const action of actions) {
    const size = sizeOfAction(action);
    if (size > MAX_OBJECT_BYTES) {
      throw new ShoalError(
        'resource-exhausted',
        `an object of ${size} bytes is too large: the maximum is ${MAX_OBJECT_BYTES}`,
      );
    }
  }
  if (data.length > MAX_TRANSACTION_BYTES) {
    throw new ShoalError(
      'resource-exhausted',
      `a transaction of ${data.length} bytes is too large: the maximum is ${MAX_TRANSACTION_BYTES}`,
    );
  }
  return data;
}

/** Returns the number of bytes that an action adds to a transaction. */
export function sizeOfAction(action: StoreAction): number {
  return StoreTransaction.encode({ id: '', atMs: 0, actions: [action] }).discard();
}
