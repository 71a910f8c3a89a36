import { ShoalError } from '../../shared/errors.ts';
import type { Cluster, Task, TaskState } from '../../shared/gen/shoal/v1/objects.ts';
import { StoreTransaction } from '../../shared/gen/shoal/v1/store.ts';
import type { StateMachine } from '../raft/client/consensus.ts';
import { History, type Reader } from './history.ts';
import { difference, snapshotChunks, tablesFromChunks } from './snapshot.ts';
import { TableSet } from './table-set.ts';
import { evaluate, type Rejection } from './transaction.ts';
import type {
  ChangeBatch,
  IndexNames,
  TableName,
  Tables,
  TaskCounts,
  TaskGroup,
  WatchableStore,
  WatchOptions,
} from './types.ts';

/** Number of changes kept for watchers. Each retains an object's previous value, for about 10 MiB in total. */
const DEFAULT_HISTORY_CHANGES = 4096;
/** Number of changes that an open watcher can fall behind. It covers the creation and start of 25,000 tasks. */
const DEFAULT_UNREAD_CHANGES = 131_072;

export type Outcome = Readonly<{ kind: 'applied'; index: number }> | Rejection;

/**
 * This manager's copy of the replicated tables. It is the Raft state machine and the source of all reads. `apply` and
 * `restore` must be called one at a time, in log order. Applying an entry at or below `index` is a fatal error.
 */
export class Store implements WatchableStore, StateMachine {
  #tables = new TableSet();
  #index = 0;
  readonly #history: History;
  readonly #listeners = new Set<(batch: ChangeBatch) => void>();
  readonly #outcomeListeners = new Set<(id: string, outcome: Outcome) => void>();
  readonly #sleepers = new Set<() => void>();

  /** The options set the limits of the history. If only `historyChanges` is given, it also limits open watchers. */
  constructor(options: { historyChanges?: number; unreadChanges?: number } = {}) {
    const { historyChanges, unreadChanges = historyChanges } = options;
    this.#history = new History({
      changes: historyChanges ?? DEFAULT_HISTORY_CHANGES,
      unreadChanges: unreadChanges ?? DEFAULT_UNREAD_CHANGES,
    });
  }

  // ---- Reads: look up objects in this manager's replica ----

  get index(): number {
    return this.#index;
  }

  get<K extends TableName>(table: K, id: string): Tables[K] | undefined {
    return this.#tables.get(table, id);
  }

  /** Returns all objects of a table. The order is unspecified and differs between replicas. */
  all<K extends TableName>(table: K): Iterable<Tables[K]> {
    return this.#tables.all(table);
  }

  sorted<K extends TableName>(
    table: K,
    test?: (object: Tables[K]) => boolean,
  ): Iterable<Tables[K]> {
    return this.#tables.sorted(table, test);
  }

  count(table: TableName): number {
    return this.#tables.count(table);
  }

  byName<K extends TableName>(table: K, name: string): Tables[K] | undefined {
    const id = this.#tables.idOfName(table, name);
    return id === undefined ? undefined : this.#tables.get(table, id);
  }

  byIdPrefix<K extends TableName>(table: K, prefix: string, limit: number): readonly Tables[K][] {
    return this.#tables.byIdPrefix(table, prefix, limit);
  }

  byNamePrefix<K extends TableName>(table: K, prefix: string): readonly Tables[K][] {
    return this.#tables.byNamePrefix(table, prefix);
  }

  byKey<K extends TableName>(table: K, index: IndexNames[K], key: string): readonly Tables[K][] {
    return this.#tables.byKey(table, index, key);
  }

  countByKey<K extends TableName>(table: K, index: IndexNames[K], key: string): number {
    return this.#tables.countByKey(table, index, key);
  }

  tasksOfService(serviceId: string): Iterable<Task> {
    return this.#tables.tasks.ofService(serviceId);
  }

  tasksOfNode(nodeId: string): Iterable<Task> {
    return this.#tables.tasks.ofNode(nodeId);
  }

  taskGroups(): Iterable<TaskGroup> {
    return this.#tables.tasks.groups();
  }

  taskCounts(serviceId: string, jobIteration: number | undefined): TaskCounts {
    return this.#tables.tasks.counts(serviceId, jobIteration);
  }

  countTasksInState(state: TaskState): number {
    return this.#tables.tasks.countInState(state);
  }

  cluster(): Cluster | undefined {
    for (const cluster of this.#tables.all('cluster')) return cluster;
    return undefined;
  }

  // ---- Watches: notify listeners of committed changes ----

  onCommit(listener: (batch: ChangeBatch) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * Streams changes until `signal` aborts. The starting position is fixed by this call, not by the first read. If a
   * lagging follower restores a snapshot, watchers receive one batch with the net difference, without intermediate
   * states.
   */
  watch({
    from = this.#index,
    signal,
    needsTasks = true,
  }: WatchOptions): AsyncIterable<ChangeBatch> {
    const reader = this.#history.open(from, needsTasks);
    if (reader === undefined) {
      throw new ShoalError(
        'failed-precondition',
        `changes since index ${from} are no longer kept: list again and watch from the list's index`,
      );
    }
    const close = () => {
      signal.removeEventListener('abort', close);
      this.#history.close(reader);
    };
    if (signal.aborted) close();
    else signal.addEventListener('abort', close);
    return this.#read(reader, signal, close);
  }

  /**
   * Registers a listener for the outcome of each transaction. It runs after the `onCommit` listeners. Used by the
   * writer.
   */
  onOutcome(listener: (id: string, outcome: Outcome) => void): () => void {
    this.#outcomeListeners.add(listener);
    return () => this.#outcomeListeners.delete(listener);
  }

  // ---- Raft state machine: apply entries, and take and restore snapshots ----

  apply(index: number, data: Uint8Array): void {
    if (index <= this.#index) {
      throw new RangeError(
        `cannot apply entry ${index}: the store is already at index ${this.#index}`,
      );
    }
    const transaction = StoreTransaction.decode(data);
    const result = evaluate(this.#tables, transaction, index);
    this.#index = index;
    if (result.kind === 'accepted' && result.changes.length > 0) {
      this.#tables.commit(result.changes);
      const batch = { index, changes: result.changes, atMs: transaction.atMs };
      this.#history.push(batch);
      this.#notify(batch);
    }
    const outcome: Outcome = result.kind === 'rejected' ? result : { kind: 'applied', index };
    for (const listener of this.#outcomeListeners) listener(transaction.id, outcome);
  }

  snapshot(): Iterable<Uint8Array> {
    return snapshotChunks(this.#tables, this.#index);
  }

  restore(index: number, chunks: Iterable<Uint8Array>): void {
    for (const _ of this.restoreInSteps(index, chunks));
  }

  /** Builds the new tables separately, so that reads see the previous state until the last step replaces it. */
  *restoreInSteps(index: number, chunks: Iterable<Uint8Array>): Generator<void, void> {
    if (index < this.#index) {
      throw new RangeError(
        `cannot restore index ${index}: the store is already at index ${this.#index}`,
      );
    }
    const indexBefore = this.#index;
    const tables = yield* tablesFromChunks(index, chunks, this.#tables);
    // At start-up, nothing observes the store yet, and the difference would list every object.
    const isObserved = this.#listeners.size > 0 || this.#history.hasReaders;
    const changes = isObserved ? yield* difference(this.#tables, tables) : [];
    if (this.#index !== indexBefore) {
      throw new RangeError(`cannot restore index ${index}: an entry was applied in the meantime`);
    }
    this.#tables = tables;
    this.#index = index;
    const batch = { index, changes };
    this.#history.pushDifference(batch);
    if (changes.length > 0) this.#notify(batch);
  }

  #notify(batch: ChangeBatch): void {
    for (const listener of this.#listeners) listener(batch);
    for (const wake of this.#sleepers) wake();
    this.#sleepers.clear();
  }

  async *#read(
    reader: Reader,
    signal: AbortSignal,
    close: () => void,
  ): AsyncGenerator<ChangeBatch> {
    try {
      while (!signal.aborted) {
        const batch = this.#history.read(reader);
        if (batch === 'gone') {
          throw new ShoalError(
            'resource-exhausted',
            'the watcher is too slow: its unread changes are no longer kept; list again and start a new watch',
          );
        }
        if (batch === undefined) await this.#nextCommit(signal);
        else yield batch;
      }
    } finally {
      close();
    }
  }

  /** Resolves when the next batch of changes is applied, or when the signal aborts. */
  #nextCommit(signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const wake = () => {
        signal.removeEventListener('abort', wake);
        this.#sleepers.delete(wake);
        resolve();
      };
      signal.addEventListener('abort', wake, { once: true });
      this.#sleepers.add(wake);
    });
  }
}
