import type { Clock } from '../../shared/clock.ts';
import { isShoalError, ShoalError } from '../../shared/errors.ts';
import { type StoreAction, StoreTransaction } from '../../shared/gen/shoal/v1/store.ts';
import { newId } from '../../shared/ids.ts';
import type { Random } from '../../shared/random.ts';
import type { Consensus } from '../raft/client/consensus.ts';
import type { Outcome } from './store.ts';
import type { Writer } from './types.ts';

/** Maximum encoded size of a transaction. This is Swarm's limit and is well below the Raft message limit. */
const MAX_TRANSACTION_BYTES = 1.5 * 1024 * 1024;
/** Maximum encoded size of an object. It must fit into a 1 MiB snapshot chunk along with the chunk's own fields. */
const MAX_OBJECT_BYTES = 1024 * 1024 - 1024;
/** Maximum actions per transaction when splitting, so that applying one does not stall a replica. */
const MAX_BATCH_ACTIONS = 1000;

/** Reports transaction outcomes to the writer. The store implements it. */
export interface OutcomeSource {
  readonly index: number;
  onOutcome(listener: (id: string, outcome: Outcome) => void): () => void;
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
    this.#count += 1;
    const id = this.#prefix + this.#count.toString(36);
    const data = encodeTransaction(id, this.#clock.now(), actions);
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

function encodeTransaction(id: string, atMs: number, actions: readonly StoreAction[]): Uint8Array {
  // Fast path for the common case of a single action within the size limit.
  if (actions.length === 1) {
    const whole = encodeWhole({ id, atMs, actions: [...actions] });
    if (whole.length <= MAX_OBJECT_BYTES) return whole;
  }
  // Concatenated protobuf messages decode as one, so each action is encoded and measured only once.
  const parts: Uint8Array[] = [encodeWhole({ id, atMs, actions: [] })];
  let size = parts[0]?.length ?? 0;
  for (const action of actions) {
    const part = encodeAction(action);
    if (part.length > MAX_OBJECT_BYTES) {
      throw new ShoalError(
        'resource-exhausted',
        `an object of ${part.length} bytes is too large: the maximum is ${MAX_OBJECT_BYTES}`,
      );
    }
    size += part.length;
    parts.push(part);
  }
  if (size > MAX_TRANSACTION_BYTES) {
    throw new ShoalError(
      'resource-exhausted',
      `a transaction of ${size} bytes is too large: the maximum is ${MAX_TRANSACTION_BYTES}`,
    );
  }
  return Buffer.concat(parts);
}

/** Caches the encodings from `sizeOfAction`, so that writing an action does not encode it again. */
const measured = new WeakMap<StoreAction, Uint8Array>();

/** Returns an action's encoded size. The action must not be modified afterwards. */
export function sizeOfAction(action: StoreAction): number {
  const bytes = measured.get(action) ?? encodeAction(action);
  measured.set(action, bytes);
  return bytes.length;
}

function encodeAction(action: StoreAction): Uint8Array {
  return measured.get(action) ?? encodeWhole({ id: '', atMs: 0, actions: [action] });
}

function encodeWhole(transaction: StoreTransaction): Uint8Array {
  for (const { action } of transaction.actions) {
    // An unknown action stops every replica, so it must never reach the log.
    if (action === undefined)
      throw new ShoalError('internal', 'cannot write an empty action to the store');
  }
  return StoreTransaction.encode(transaction).finish();
}
