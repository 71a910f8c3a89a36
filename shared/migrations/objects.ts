// Runs the store's part of the migrations. The store and the readers of cluster backups share this code.

import type { StoreObject, Task } from '../gen/shoal/v1/objects.ts';
import type {
  AnyRegrouping,
  Conversion,
  Migration,
  ObjectOf,
  StoredObjects,
  Table,
} from './types.ts';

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
    const { regrouping } = migration.store;
    if (regrouping) return [...regrouped(regrouping, converted), ...created].sort(compareIds);
    return created.length === 0 ? converted : [...converted, ...created].sort(compareIds);
  }, objects);
}

/**
 * Returns the regrouping of pending migrations, which includes their conversions of its table. Those conversions can read
 * only single objects.
 */
export function regroupingOf(migrations: readonly Migration[]): AnyRegrouping | undefined {
  const end = migrations.findIndex(({ store }) => store.regrouping) + 1;
  const regrouping = migrations[end - 1]?.store.regrouping;
  if (regrouping === undefined) return undefined;
  const { table } = regrouping;
  const [earlier, later] = [migrations.slice(0, end), migrations.slice(end)];
  const reverted = (pending: readonly Migration[], objects: readonly ObjectOf<Table>[]) =>
    objects.flatMap((one) => revertObject(pending, withValue(table, one)).kind?.value ?? []);
  return {
    ...regrouping,
    expand(group, { get }) {
      const stored = { get, all: () => [], tasksOfService: () => [] };
      const converted = (pending: readonly Migration[], objects: readonly ObjectOf<Table>[]) =>
        objects.map((one) => convertObject(pending, table, one, stored));
      const objects = converted(earlier, group.objects);
      return converted(later, regrouping.expand({ ...group, objects }, stored));
    },
    fold(group, stored) {
      const objects = reverted(later, group.objects);
      return reverted(earlier, regrouping.fold({ ...group, objects }, stored));
    },
  };
}

/** Returns the tasks of a service by slot, optionally only for some slots. The result always has slot 1. */
export function slotsOf(tasks: Iterable<Task>, only?: ReadonlySet<number>): Map<number, Task[]> {
  const slots = new Map<number, Task[]>([[1, []]]);
  for (const task of tasks) {
    const slot = slotOf(task);
    if (only?.has(slot) === false) continue;
    if (!slots.get(slot)?.push(task)) slots.set(slot, [task]);
  }
  return slots;
}

/** A task without a slot, such as a `pre_start` step, counts for the first one. */
export function slotOf({ slot }: Task): number {
  return slot || 1;
}

/** Returns the values of a map in the order of their keys. */
export function sortedValues<T>(map: ReadonlyMap<string, T> | undefined): T[] {
  return [...(map ?? [])].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, value]) => value);
}

function regrouped(regrouping: AnyRegrouping, objects: readonly StoreObject[]): StoreObject[] {
  const { table } = regrouping;
  const stored = viewOf(objects);
  const groups = Map.groupBy(stored.all(table), (object) => regrouping.groupOf(object));
  const uses = new Map<string, Map<string, unknown>>();
  for (const service of stored.all('service')) {
    if (!regrouping.isUser(service)) continue;
    for (const [slot, tasks] of slotsOf(stored.tasksOfService(service.id)))
      for (const [name, use] of regrouping.usesOf(service, slot, tasks))
        uses.set(name, (uses.get(name) ?? new Map()).set(`${service.id}/${slot}`, use));
  }
  const expanded = [...new Set([...groups.keys(), ...uses.keys()])].flatMap((name) => {
    const group = { name, objects: groups.get(name) ?? [], uses: sortedValues(uses.get(name)) };
    return regrouping.expand(group, stored).map((object) => withValue(table, object));
  });
  return [...objects.filter(({ kind }) => kind?.$case !== table), ...expanded];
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
