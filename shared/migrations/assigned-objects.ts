import type { AssignmentItem, Assignments } from '../gen/shoal/v1/dispatcher.ts';
import { convertObject } from './objects.ts';
import type { Migration, ObjectOf, StoredObjects, Table } from './types.ts';

/** A node has only its own part of the store, so a conversion must not draw conclusions from the other objects in it. */
const NO_OBJECTS: StoredObjects = { get: () => undefined, all: () => [], tasksOfService: () => [] };

/** Applies the store's part of a migration to the objects in a node's assignments. Returns the same reference if nothing changes. */
export function withConvertedObjects(saved: Assignments, migration: Migration): Assignments {
  const changes = saved.changes.map((change) => {
    const item = change.item?.item && convertItem(change.item.item, migration);
    return item === change.item?.item ? change : { ...change, item: { ...change.item, item } };
  });
  const isChanged = changes.some((change, index) => change !== saved.changes[index]);
  return isChanged ? { ...saved, changes } : saved;
}

type Item = NonNullable<AssignmentItem['item']>;

function convertItem(item: Item, migration: Migration): Item {
  const convert = <K extends Table>(table: K, object: ObjectOf<K>) =>
    convertObject([migration], table, object, NO_OBJECTS);
  switch (item.$case) {
    case 'task':
    case 'config':
    case 'network': {
      const value = convert(item.$case, item.value);
      return value === item.value ? item : ({ ...item, value } as Item);
    }
    case 'volume': {
      const volume = item.value.volume && convert('volume', item.value.volume);
      return volume === item.value.volume ? item : { ...item, value: { ...item.value, volume } };
    }
    default:
      return item;
  }
}
