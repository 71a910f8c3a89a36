import { ShoalError } from '../../shared/errors.ts';
import type { Cluster, Task, TaskState } from '../../shared/gen/shoal/v1/objects.ts';
import { type StoreAction, StoreTransaction } from '../../shared/gen/shoal/v1/store.ts';
import { FIRST_FORMAT, readableFormat } from '../../shared/migrations/format.ts';
import { MIGRATIONS } from '../../shared/migrations/list.ts';
import type { Migration } from '../../shared/migrations/types.ts';
import type { StateMachine } from '../raft/client/consensus.ts';
import { History, type Reader } from './history.ts';
import { PendingMigrations } from './pending-migrations.ts';
import { difference, snapshotChunks, tablesFromChunks } from './snapshot.ts';
import { TableSet } from './table-set.ts';
import { type Evaluation, evaluate, outOfSequence, type Rejection } from './transaction.ts';
import type {
  Change,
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

export type StoreOptions = Readonly<{
  /** The limits of the history. If only `historyChanges` is given, it also limits open watchers. */
  historyChanges?: number;
  unreadChanges?: number;
  migrations?: readonly Migration[];
}>;

/**
 * This manager's copy of the replicated tables. It is the Raft state machine and the source of all reads. `apply` and
 * `restore` must be called one at a time, in log order. Applying an entry at or below `index` is a fatal error.
 */
export class Store implements WatchableStore, StateMachine {
  #tables = new TableSet();
  #index = 0;
  readonly #migrations: readonly Migration[];
  /** Set while the committed format is older than that of the last migration. */
  #pending: PendingMigrations | undefined;
  readonly #migrationListeners = new Set<() => void>();
  readonly #history: History;
  readonly #listeners = new Set<(batch: ChangeBatch) => void>();
  readonly #outcomeListeners = new Set<(id: string, outcome: Outcome) => void>();
  readonly #sleepers = new Set<() => void>();

  /** An empty store has the latest format. Every Raft log starts with a snapshot, which sets the format. */
  constructor(options: StoreOptions = {}) {
    const { historyChanges, unreadChanges = historyChanges, migrations = MIGRATIONS } = options;
    this.#migrations = migrations;
    this.#history = new History({
      changes: historyChanges ?? DEFAULT_HISTORY_CHANGES,
      unreadChanges: unreadChanges ?? DEFAULT_UNREAD_CHANGES,
    });
  }

  // ---- Reads: look up objects in this manager's replica ----

  get index(): number {
    return this.#index;
  }

  get format(): number {
    return this.#pending?.format ?? this.#migrations.at(-1)?.format ?? FIRST_FORMAT;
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

  // ---- Migrations ----

  /** Registers a listener that runs just before a migration is applied, and can take a snapshot of the earlier state. */
  beforeMigration(listener: () => void): () => void {
    this.#migrationListeners.add(listener);
    return () => this.#migrationListeners.delete(listener);
  }

  /** Returns the actions with their objects in the committed format, or undefined if no migration is pending. */
  reverted(actions: readonly StoreAction[]): StoreAction[] | undefined {
    return this.#pending?.revert(actions);
  }

  // ---- Raft state machine: apply entries, and take and restore snapshots ----

  apply(index: number, data: Uint8Array): void {
    if (index <= this.#index) {
      throw new RangeError(
        `cannot apply entry ${index}: the store is already at index ${this.#index}`,
      );
    }
    const transaction = StoreTransaction.decode(data);
    const result = this.#commit(transaction, index);
    this.#index = index;
    if (result.kind === 'accepted' && result.changes.length > 0) {
      const batch = { index, changes: result.changes, atMs: transaction.atMs };
      this.#history.push(batch);
      this.#notify(batch);
    }
    const outcome: Outcome = result.kind === 'rejected' ? result : { kind: 'applied', index };
    for (const listener of this.#outcomeListeners) listener(transaction.id, outcome);
  }

  snapshot(): Iterable<Uint8Array> {
    return snapshotChunks(this.#pending ?? this.#tables, this.#index, this.format);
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
    const sameFormat = this.#pending === undefined ? this.format : undefined;
    const { tables, format } = yield* tablesFromChunks(index, chunks, this.#tables, sameFormat);
    const remaining = this.#migrations.filter((migration) => migration.format > format);
    const pending =
      remaining.length === 0 ? undefined : new PendingMigrations(tables, format, remaining);
    if (pending !== undefined) yield* pending.convertAll(this.#tables);
    // At start-up, nothing observes the store yet, and the difference would list every object.
    const isObserved = this.#listeners.size > 0 || this.#history.hasReaders;
    const changes = isObserved ? yield* difference(this.#tables, tables) : [];
    if (this.#index !== indexBefore) {
      throw new RangeError(`cannot restore index ${index}: an entry was applied in the meantime`);
    }
    this.#tables = tables;
    this.#pending = pending;
    this.#index = index;
    const batch = { index, changes };
    this.#history.pushDifference(batch);
    if (changes.length > 0) this.#notify(batch);
  }

  /** Writes the transaction to the tables unless it is rejected, and returns the changes that readers see. */
  #commit(transaction: StoreTransaction, index: number): Evaluation {
    const { migrateTo, revertedTo } = transaction;
    if (migrateTo !== undefined) return { kind: 'accepted', changes: this.#migrate(migrateTo) };
    if (revertedTo !== undefined && revertedTo !== this.format) return outOfSequence;
    const pending = this.#pending;
    const result = evaluate(pending ?? this.#tables, transaction, index);
    if (result.kind === 'rejected') return result;
    if (pending !== undefined) return { ...result, changes: pending.commit(result.changes) };
    this.#tables.commit(result.changes);
    return result;
  }

  /** Does nothing if the store already has the format, because two leaders can both propose a migration. */
  #migrate(format: number): Change[] {
    readableFormat("the cluster's Raft log", format);
    const pending = this.#pending;
    if (pending === undefined || format <= pending.format) return [];
    for (const listener of this.#migrationListeners) listener();
    const changes = pending.migrate(format);
    if (pending.isFinished) this.#pending = undefined;
    return changes;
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
