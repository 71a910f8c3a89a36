import type { Node, Task } from '../../shared/gen/shoal/v1/objects.ts';
import { isOneOff } from '../../shared/model/service/one-off.ts';
import { IdBuckets } from './id-buckets.ts';
import { INDEXES } from './indexes.ts';
import { KeyIndex } from './key-index.ts';
import { type AnyObject, TABLE_NAMES } from './tables.ts';
import { TaskIndex } from './task-index.ts';
import type { Change, IndexNames, TableName, Tables } from './types.ts';

type Table<T extends AnyObject> = Readonly<{
  objects: Map<string, T>;
  buckets: IdBuckets<T>;
  indexes: ReadonlyMap<string, KeyIndex<T>>;
}>;

/**
 * Holds the objects and their indexes in plain maps. A read is a lookup, and a commit's cost is proportional to its
 * changes. Iteration order differs between replicas, for example after a restore, so sort first if the order matters.
 */
export class TableSet {
  readonly #tables = Object.fromEntries(TABLE_NAMES.map((name) => [name, newTable(name)])) as {
    [K in TableName]: Table<Tables[K]>;
  };
  readonly tasks = new TaskIndex();

  get<K extends TableName>(table: K, id: string): Tables[K] | undefined {
    return this.#tables[table].objects.get(id);
  }

  all<K extends TableName>(table: K): Iterable<Tables[K]> {
    return this.#tables[table].objects.values();
  }

  sorted<K extends TableName>(
    table: K,
    test?: (object: Tables[K]) => boolean,
  ): Iterable<Tables[K]> {
    return this.#tables[table].buckets.sorted(test);
  }

  count(table: TableName): number {
    return this.#tables[table].objects.size;
  }

  /** Returns the lowest id with this name, so that nodes with the same hostname resolve equally on all replicas. */
  idOfName(table: TableName, name: string): string | undefined {
    let lowest: string | undefined;
    for (const id of this.#tables[table].indexes.get('name')?.ids(name) ?? []) {
      if (lowest === undefined || id < lowest) lowest = id;
    }
    return lowest;
  }

  byIdPrefix<K extends TableName>(table: K, prefix: string, limit: number): Tables[K][] {
    return this.#tables[table].buckets.withPrefix(prefix, limit);
  }

  byNamePrefix<K extends TableName>(table: K, prefix: string): Tables[K][] {
    const names = this.#tables[table].indexes.get('name')?.keysWithPrefix(prefix) ?? [];
    return names.flatMap((name) => this.byKey(table, 'name', name));
  }

  byKey<K extends TableName>(table: K, index: IndexNames[K] | 'name', key: string): Tables[K][] {
    const { objects, indexes } = this.#tables[table];
    const found: Tables[K][] = [];
    for (const id of indexes.get(index)?.ids(key) ?? []) {
      const object = objects.get(id);
      if (object !== undefined) found.push(object);
    }
    return found;
  }

  countByKey<K extends TableName>(table: K, index: IndexNames[K], key: string): number {
    return this.#tables[table].indexes.get(index)?.count(key) ?? 0;
  }

  /** Applies changes that have already been validated. */
  commit(changes: readonly Change[]): void {
    for (const { action, table, object, previous } of changes) {
      this.#replace(table, object.id, previous, action === 'remove' ? undefined : object);
    }
  }

  /** Adds a new object. Use `commit` to replace an existing one. */
  put(table: TableName, object: AnyObject): void {
    this.#replace(table, object.id, undefined, object);
  }

  /** Removes an object that this set holds. */
  remove(table: TableName, object: AnyObject): void {
    this.#replace(table, object.id, object, undefined);
  }

  /** Adds, replaces or removes the object with this id. */
  set(table: TableName, id: string, object: AnyObject | undefined): void {
    const previous = this.get(table, id);
    if (previous !== object) this.#replace(table, id, previous, object);
  }

  #replace(
    table: TableName,
    id: string,
    previous: AnyObject | undefined,
    next: AnyObject | undefined,
  ): void {
    const { objects, buckets, indexes } = this.#tables[table] as unknown as Table<AnyObject>;
    if (next === undefined) {
      objects.delete(id);
      buckets.delete(id);
    } else {
      objects.set(id, next);
      buckets.set(next);
    }
    if (table === 'task') {
      this.tasks.replaceTask(previous as Task | undefined, next as Task | undefined);
      // Only one-off tasks have keys, and task changes are the most frequent ones.
      if (!isOneOff((next ?? previous) as Task)) return;
    }
    for (const index of indexes.values()) index.replace(previous, next);
    if (table === 'node') this.tasks.replaceNode(id, next as Node | undefined);
  }
}

function newTable(name: TableName): unknown {
  const definitions = (INDEXES[name] ?? {}) as Record<string, (object: AnyObject) => string[]>;
  const indexes = Object.entries(definitions).map(
    ([index, keysOf]) => [index, new KeyIndex(keysOf)] as const,
  );
  return { objects: new Map(), buckets: new IdBuckets(), indexes: new Map(indexes) };
}
