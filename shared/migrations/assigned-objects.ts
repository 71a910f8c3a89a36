import type { AssignmentItem, Assignments } from '../gen/shoal/v1/dispatcher.ts';
import type { Conversion, ObjectOf, StoredObjects, StoreMigration, Table } from './types.ts';

/** A node has only its own part of the store, so a conversion must not draw conclusions from the other objects in it. */
const NO_OBJECTS: StoredObjects = { get: () => undefined, all: () => [], tasksOfService: () => [] };

/** Applies a store's migration to the objects in a node's assignments. Returns the same reference if nothing changes. */
export function withConvertedObjects(saved: Assignments, store: StoreMigration): Assignments {
  const changes = saved.changes.map((change) => {
    const item = change.item?.item && convertItem(change.item.item, store);
    return item === change.item?.item ? change : { ...change, item: { ...change.item, item } };
  });
  const isChanged = changes.some((change, index) => change !== saved.changes[index]);
  return isChanged ? { ...saved, changes } : saved;
}

type Item = NonNullable<AssignmentItem['item']>;

function convertItem(item: Item, store: StoreMigration): Item {
  switch (item.$case) {
    case 'task':
    case 'secret':
    case 'config':
    case 'network': {
      const value = convert(item.$case, item.value, store);
      return value === item.value ? item : ({ ...item, value } as Item);
    }
    case 'volume': {
      const volume = item.value.volume && convert('volume', item.value.volume, store);
      return volume === item.value.volume ? item : { ...item, value: { ...item.value, volume } };
    }
    default:
      return item;
  }
}

function convert<K extends Table>(
  table: K,
  object: ObjectOf<K>,
  { conversions }: StoreMigration,
): ObjectOf<K> {
  return (conversions as readonly unknown[] as readonly Conversion<K>[])
    .filter((conversion) => conversion.table === table)
    .reduce((converted, conversion) => conversion.convert(converted, NO_OBJECTS), object);
}
