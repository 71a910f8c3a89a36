import { StoreTransaction } from '../../shared/gen/shoal/v1/store.ts';
import { formatFeature } from '../../shared/migrations/format.ts';

/** Returns the transaction that migrates the store to `format`. */
export function migrationTransaction(format: number): Omit<StoreTransaction, 'id' | 'atMs'> {
  const value = { name: formatFeature(format) };
  return { migrateTo: format, actions: [{ action: { $case: 'require', value } }] };
}

/** Returns the encoded entry of a migration, for a store that is not replicated yet. */
export function migrationEntry(format: number): Uint8Array {
  return StoreTransaction.encode({ id: '', atMs: 0, ...migrationTransaction(format) }).finish();
}
