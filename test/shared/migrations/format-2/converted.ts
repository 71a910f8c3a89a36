import assert from 'node:assert/strict';
import { StoreObject } from '../../../../shared/gen/shoal/v1/objects.ts';
import { FORMAT_2 } from '../../../../shared/migrations/format-2/migration.ts';
import { migrateObjects } from '../../../../shared/migrations/objects.ts';
import type { ObjectOf, Table } from '../../../../shared/migrations/types.ts';

export function stored<K extends Table>(table: K, value: ObjectOf<K>): StoreObject {
  return { kind: { $case: table, value } } as StoreObject;
}

/**
 * Returns an object after the migration of a store that also has `others`. It checks that the migration modifies no
 * argument, and that a second run returns the same object.
 */
export function converted<K extends Table>(
  table: K,
  object: ObjectOf<K>,
  ...others: readonly StoreObject[]
): ObjectOf<K> {
  const before = [stored(table, object), ...others];
  const encoded = () => before.map((one) => StoreObject.encode(one).finish());
  const original = encoded();
  const once = migrateObjects([FORMAT_2], before);
  assert.deepEqual(encoded(), original);
  assert.equal(migrateObjects([FORMAT_2], once)[0]?.kind?.value, once[0]?.kind?.value);
  return once[0]?.kind?.value as ObjectOf<K>;
}
