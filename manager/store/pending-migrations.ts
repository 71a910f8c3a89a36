import type { Task } from '../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../shared/gen/shoal/v1/store.ts';
import {
  convertObject,
  migrateObjects,
  regroupingOf,
  revertObject,
} from '../../shared/migrations/objects.ts';
import type { Migration, StoredObjects } from '../../shared/migrations/types.ts';
import { sameValue } from '../../shared/model/equal.ts';
import { Dependents } from './dependents.ts';
import { RegroupedTable } from './regrouped-table.ts';
import { STEP_OBJECTS } from './snapshot.ts';
import type { TableSet } from './table-set.ts';
import { type AnyObject, expectAction, TABLE_NAMES, toStoreObject } from './tables.ts';
import { shareContent, type TransactionBase } from './transaction.ts';
import type { Change, TableName, Tables } from './types.ts';

/**
 * Holds a store whose committed format is older than that of this version. The tables contain converted objects, which
 * readers see. The methods of this class return the stored objects, to which entries are applied and from which
 * snapshots are taken, so that the replica stays equal to those of the previous version.
 */
export class PendingMigrations implements TransactionBase {
  readonly #tables: TableSet;
  #format: number;
  #migrations: readonly Migration[];
  /** The stored objects that differ from those in the tables. */
  readonly #originals = Object.fromEntries(TABLE_NAMES.map((name) => [name, new Map()])) as {
    [K in TableName]: Map<string, Tables[K]>;
  };
  /** The other objects that each object's conversion has read. Objects are named `TABLE/ID`. */
  readonly #dependents = new Dependents();
  /** Holds all stored objects of its table, which therefore has no originals. */
  #regrouped: RegroupedTable | undefined;

  /** `tables` holds stored objects of `format`. Call `convertAll` before a reader sees them. */
  constructor(tables: TableSet, format: number, migrations: readonly Migration[]) {
    this.#tables = tables;
    this.#format = format;
    this.#migrations = migrations;
    const regrouping = regroupingOf(migrations);
    this.#regrouped = regrouping && new RegroupedTable(tables, regrouping);
  }

  get format(): number {
    return this.#format;
  }

  get isFinished(): boolean {
    return this.#migrations.length === 0;
  }

  get<K extends TableName>(table: K, id: string): Tables[K] | undefined {
    return this.#originals[table].get(id) ?? this.#holderOf(table).get(table, id);
  }

  count(table: TableName): number {
    return this.#holderOf(table).count(table);
  }

  idOfName(table: TableName, name: string): string | undefined {
    return this.#holderOf(table).idOfName(table, name);
  }

  /** Returns the stored objects in id order. The iteration does not see later commits. */
  sorted<K extends TableName>(table: K): Iterable<Tables[K]> {
    return withOriginals(this.#holderOf(table).sorted(table), new Map(this.#originals[table]));
  }

  /** Converts every object, and yields between groups of them. Equal objects of `known` are reused. */
  *convertAll(known: TableSet): Generator<void, void> {
    let converted = 0;
    for (const table of TABLE_NAMES) {
      for (const { id } of [...this.#tables.all(table)]) {
        if (++converted % STEP_OBJECTS === 0) yield;
        this.#convert(table, id, known.get(table, id));
      }
    }
    for (const { id } of this.#tables.all('service')) this.#regrouped?.track(id);
    this.#regrouped?.expand(known);
  }

  /** Writes changes of stored objects, and returns the changes that readers see. */
  commit(changes: readonly Change[]): Change[] {
    /** The objects to convert, with the values that readers have seen. */
    const affected = new Map<string, AnyObject | undefined>();
    const sources = new Set<string>();
    for (const { action, table, object } of changes) {
      const key = `${table}/${object.id}`;
      affected.set(key, this.#tables.get(table, object.id));
      this.#store(table, object.id, action === 'remove' ? undefined : object);
      sources.add(table).add(key);
      if (table === 'task') sources.add(tasksKey(object.serviceId));
    }
    for (const source of sources) {
      for (const key of this.#dependents.of(source))
        if (!affected.has(key)) affected.set(key, this.#tables.get(...parseKey(key)));
    }
    return this.#withRegrouped(
      [...affected].flatMap(([key, previous]) => this.#changeOf(...parseKey(key), previous)),
    );
  }

  /** Commits the migrations up to `format`, and returns the changes that readers see. No object's version changes. */
  migrate(format: number): Change[] {
    const due = this.#migrations.filter((migration) => migration.format <= format);
    const stored = TABLE_NAMES.flatMap((table) =>
      Array.from(this.sorted(table), (object) => toStoreObject(table, object)),
    );
    const migrated = migrateObjects(due, stored).flatMap(({ kind }) => kind ?? []);
    this.#format = format;
    this.#migrations = this.#migrations.slice(due.length);
    const regrouping = regroupingOf(this.#migrations);
    if (regrouping && this.#regrouped) this.#regrouped.regrouping = regrouping;
    else this.#regrouped = undefined;
    const seen = migrated.map(({ $case: table, value }) => {
      const previous = this.#tables.get(table, value.id);
      this.#store(table, value.id, sameValue(previous, value) ? previous : value);
      return previous;
    });
    return this.#withRegrouped(
      migrated.flatMap(({ $case, value }, at) => this.#changeOf($case, value.id, seen[at])),
    );
  }

  /** Returns the actions with their objects in the committed format. Throws if those on a regrouped table conflict. */
  revert(actions: readonly StoreAction[]): StoreAction[] {
    const regrouped = this.#regrouped;
    const { own = [], other = [] } = Object.groupBy(actions, (one) =>
      regrouped && tableOf(one) === regrouped.table ? 'own' : 'other',
    );
    const reverted = other.map(({ action }) =>
      action?.$case === 'create' || action?.$case === 'update'
        ? { action: { ...action, value: revertObject(this.#migrations, action.value) } }
        : { action },
    );
    if (regrouped === undefined || own.length === 0) return reverted;
    const { actions: folded, isLost } = regrouped.fold(own);
    if (!isLost || !other.every((one) => this.#keepsContent(one))) return [...reverted, ...folded];
    // New versions alone would wake the loop that has asked for the change, and it would repeat the write without end.
    return [...reverted, ...folded].map(({ action }) =>
      action?.$case === 'update' && action.value.kind
        ? expectAction(action.value.kind.$case, action.value.kind.value)
        : { action },
    );
  }

  #keepsContent({ action }: StoreAction): boolean {
    if (action?.$case !== 'update') return action?.$case === 'expect';
    const { kind } = action.value;
    return kind !== undefined && sameValue(kind.value, this.#tables.get(kind.$case, kind.value.id));
  }

  /** Returns the tables that hold a table's stored objects, except for the originals. */
  #holderOf(table: TableName): TableSet {
    return table === this.#regrouped?.table ? this.#regrouped.stored : this.#tables;
  }

  /** Adds the changes that follow in the regrouped table. */
  #withRegrouped(changes: Change[]): Change[] {
    return this.#regrouped ? [...changes, ...this.#regrouped.follow(changes)] : changes;
  }

  /** Writes a stored object. The tables hold it unconverted until `#convert` is called. */
  #store(table: TableName, id: string, object: AnyObject | undefined): void {
    this.#originals[table].delete(id);
    if (table === this.#regrouped?.table) this.#regrouped.store(id, object);
    else this.#tables.set(table, id, object);
  }

  #changeOf(table: TableName, id: string, previous: AnyObject | undefined): Change[] {
    if (table === this.#regrouped?.table) return [];
    const object = this.#convert(table, id, previous);
    if (object === previous) return [];
    const action = object === undefined ? 'remove' : previous === undefined ? 'create' : 'update';
    return [{ action, table, object: object ?? previous, previous } as Change];
  }

  /** Puts the converted form of a stored object into the tables, and returns it. Equal parts of `known` are reused. */
  #convert(table: TableName, id: string, known: AnyObject | undefined): AnyObject | undefined {
    const stored = this.get(table, id);
    const sources = new Set<string>();
    let object = stored && convertObject(this.#migrations, table, stored, this.#view(sources));
    this.#dependents.set(`${table}/${id}`, sources);
    const originals: Map<string, AnyObject> = this.#originals[table];
    if (stored === undefined || object === undefined || object === stored) originals.delete(id);
    else {
      originals.set(id, stored);
      if (known !== undefined)
        object = sameValue(known, object) ? known : shareContent(known, object);
    }
    this.#tables.set(table, id, object);
    return object;
  }

  /** Returns the stored objects for a conversion, and adds whatever it reads to `sources`. */
  #view(sources: Set<string>): StoredObjects {
    const view = {
      get: (table: TableName, id: string) => {
        sources.add(`${table}/${id}`);
        return this.get(table, id);
      },
      all: (table: TableName) => {
        sources.add(table);
        return this.sorted(table);
      },
      tasksOfService: (serviceId: string): Iterable<Task> => {
        sources.add(tasksKey(serviceId));
        return withOriginals(this.#tables.tasks.ofService(serviceId), this.#originals.task);
      },
    };
    return view as StoredObjects;
  }
}

function* withOriginals<T extends AnyObject>(
  objects: Iterable<T>,
  originals: ReadonlyMap<string, T>,
): Generator<T> {
  for (const object of objects) yield originals.get(object.id) ?? object;
}

function tableOf({ action }: StoreAction): string | undefined {
  if (action?.$case === 'create' || action?.$case === 'update') return action.value.kind?.$case;
  return action?.$case === 'remove' || action?.$case === 'expect' ? action.value.kind : undefined;
}

function tasksKey(serviceId: string): string {
  return `tasks of ${serviceId}`;
}

function parseKey(key: string): [table: TableName, id: string] {
  const slash = key.indexOf('/');
  return [key.slice(0, slash) as TableName, key.slice(slash + 1)];
}
