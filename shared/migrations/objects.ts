// Runs the store's part of the migrations. The store and the readers of cluster backups share this code.

import type { StoreObject } from '../gen/shoal/v1/objects.ts';
import type { Conversion, Migration, ObjectOf, StoredObjects, Table } from './types.ts';

/** Returns an object after the migrations, or the same reference if none changes it. `stored` has the format before them. */
export function convertObject<K extends Table>(
  migrations: readonly Migration[],
  table: K,
  object: ObjectOf<K>,
  stored: StoredObjects,
): ObjectOf<K> {
  let converted = object;
  for (const [position, migration] of migrations.entries()) {
    const before = position === 0 ? stored : convertedView(migrations.slice(0, position), stored);
    for (const conversion of conversionsOf(migration, table))
      converted = conversion.convert(converted, before);
  }
  return converted;
}

/** Returns an object in a shape that the version before the migrations can store. */
export function revertObject(migrations: readonly Migration[], { kind }: StoreObject): StoreObject {
  if (kind === undefined) return { kind };
  const conversions = migrations.flatMap((migration) => conversionsOf(migration, kind.$case));
  const value = conversions.reduceRight((one, each) => each.revert?.(one) ?? one, kind.value);
  return withValue(kind.$case, value);
}

/** Returns a whole state after the migrations, including the objects that they create. Each table must be in id order. */
export function migrateObjects(
  migrations: readonly Migration[],
  objects: readonly StoreObject[],
): readonly StoreObject[] {
  return migrations.reduce((before, migration) => {
    const stored = viewOf(before);
    const converted = before.flatMap(({ kind }) =>
      kind ? withValue(kind.$case, convertObject([migration], kind.$case, kind.value, stored)) : [],
    );
    const created = migration.store.create?.(stored) ?? [];
    return created.length === 0 ? converted : [...converted, ...created].sort(compareIds);
  }, objects);
}

function conversionsOf<K extends Table>({ store }: Migration, table: K): Conversion<K>[] {
  return store.conversions.filter((each) => each.table === table) as unknown as Conversion<K>[];
}

function convertedView(migrations: readonly Migration[], stored: StoredObjects): StoredObjects {
  const convertAll = <K extends Table>(table: K, objects: Iterable<ObjectOf<K>>) =>
    Iterator.from(objects).map((object) => convertObject(migrations, table, object, stored));
  return {
    get(table, id) {
      const object = stored.get(table, id);
      return object && convertObject(migrations, table, object, stored);
    },
    all: (table) => convertAll(table, stored.all(table)),
    tasksOfService: (serviceId) => convertAll('task', stored.tasksOfService(serviceId)),
  };
}

function viewOf(objects: readonly StoreObject[]): StoredObjects {
  const tables = new Map<Table, Map<string, ObjectOf<Table>>>();
  const tableOf = <K extends Table>(table: K) => {
    if (!tables.has(table)) tables.set(table, new Map());
    return tables.get(table) as Map<string, ObjectOf<K>>;
  };
  for (const { kind } of objects) if (kind) tableOf(kind.$case).set(kind.value.id, kind.value);
  const tasks = Map.groupBy(tableOf('task').values(), ({ serviceId }) => serviceId);
  return {
    get: (table, id) => tableOf(table).get(id),
    all: (table) => tableOf(table).values(),
    tasksOfService: (serviceId) => tasks.get(serviceId) ?? [],
  };
}

function withValue(table: Table, value: ObjectOf<Table>): StoreObject {
  return { kind: { $case: table, value } } as StoreObject;
}

function compareIds(a: StoreObject, b: StoreObject): number {
  const [left = '', right = ''] = [a.kind?.value.id, b.kind?.value.id];
  return Number(left > right) - Number(left < right);
}
