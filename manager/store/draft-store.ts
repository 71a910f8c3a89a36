import { ShoalError } from '../../shared/errors.ts';
import type { StoreAction } from '../../shared/gen/shoal/v1/store.ts';
import { TableSet } from './table-set.ts';
import { evaluate } from './transaction.ts';
import type { IndexNames, ReadView, TableName, Tables, WatchableStore } from './types.ts';

/**
 * A view of the store plus uncommitted writes, for dry runs that consist of several dependent changes. Writes are never
 * replicated and cause no events. Tasks are always read from the underlying view.
 */
export class DraftStore implements WatchableStore {
  readonly #base: ReadView;
  readonly #written = new TableSet();
  /** The objects that were written or removed, as `TABLE/ID`. They hide the objects of the underlying view. */
  readonly #touched = new Set<string>();
  #writes = 0;

  constructor(base: ReadView) {
    this.#base = base;
  }

  /** Applies a transaction, or throws the ShoalError with which the store would reject it. */
  write(actions: readonly StoreAction[], atMs: number): number {
    const result = evaluate(this, { id: '', atMs, actions: [...actions] }, this.index + 1);
    if (result.kind === 'rejected') throw new ShoalError(result.code, result.message);
    this.#writes += 1;
    for (const { action, table, object } of result.changes) {
      const previous = this.#written.get(table, object.id);
      if (previous !== undefined) this.#written.remove(table, previous);
      if (action !== 'remove') this.#written.put(table, object);
      this.#touched.add(`${table}/${object.id}`);
    }
    return this.index;
  }

  get index(): number {
    return this.#base.index + this.#writes;
  }

  get format(): number {
    return this.#base.format;
  }

  get<K extends TableName>(table: K, id: string): Tables[K] | undefined {
    return (this.#touched.has(`${table}/${id}`) ? this.#written : this.#base).get(table, id);
  }

  all<K extends TableName>(table: K): Tables[K][] {
    return this.#both(table, (view) => view.all(table));
  }

  sorted<K extends TableName>(table: K, test?: (object: Tables[K]) => boolean): Tables[K][] {
    return this.#both(table, (view) => view.sorted(table, test)).sort((a, b) =>
      a.id < b.id ? -1 : 1,
    );
  }

  count(table: TableName): number {
    const hidden = [...this.#touched].filter(
      (key) => key.startsWith(`${table}/`) && this.#base.get(table, key.slice(table.length + 1)),
    );
    return this.#base.count(table) - hidden.length + this.#written.count(table);
  }

  idOfName(table: TableName, name: string): string | undefined {
    return this.byName(table, name)?.id;
  }

  byName<K extends TableName>(table: K, name: string): Tables[K] | undefined {
    const id = this.#written.idOfName(table, name);
    if (id !== undefined) return this.#written.get(table, id);
    const found = this.#base.byName(table, name);
    return found && this.#touched.has(`${table}/${found.id}`) ? undefined : found;
  }

  byIdPrefix<K extends TableName>(table: K, prefix: string, limit: number): Tables[K][] {
    const enough = limit + this.#touched.size;
    return this.#both(table, (view) => view.byIdPrefix(table, prefix, enough)).slice(0, limit);
  }

  byNamePrefix<K extends TableName>(table: K, prefix: string): Tables[K][] {
    return this.#both(table, (view) => view.byNamePrefix(table, prefix));
  }

  byKey<K extends TableName>(table: K, index: IndexNames[K], key: string): Tables[K][] {
    return this.#both(table, (view) => view.byKey(table, index, key));
  }

  countByKey<K extends TableName>(table: K, index: IndexNames[K], key: string): number {
    return this.byKey(table, index, key).length;
  }

  readonly tasksOfService: ReadView['tasksOfService'] = (id) => this.#base.tasksOfService(id);
  readonly tasksOfNode: ReadView['tasksOfNode'] = (id) => this.#base.tasksOfNode(id);
  readonly taskGroups: ReadView['taskGroups'] = () => this.#base.taskGroups();
  readonly taskCounts: ReadView['taskCounts'] = (id, run) => this.#base.taskCounts(id, run);
  readonly countTasksInState: ReadView['countTasksInState'] = (state) =>
    this.#base.countTasksInState(state);
  readonly cluster: ReadView['cluster'] = () => this.all('cluster')[0];

  onCommit(): () => void {
    return () => undefined;
  }

  watch(): never {
    throw new ShoalError('unimplemented', 'a dry run cannot be watched');
  }

  #both<K extends TableName>(
    table: K,
    read: (view: ReadView | TableSet) => Iterable<Tables[K]>,
  ): Tables[K][] {
    const kept = [...read(this.#base)].filter(({ id }) => !this.#touched.has(`${table}/${id}`));
    return [...kept, ...read(this.#written)];
  }
}
