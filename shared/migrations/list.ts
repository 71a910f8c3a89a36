import { FORMAT_2 } from './format-2/migration.ts';
import { FORMAT_3 } from './format-3/migration.ts';
import type { Migration } from './types.ts';

/** All migrations, oldest first. A released migration never changes, because later versions replay it from Raft logs. */
export const MIGRATIONS: readonly Migration[] = [FORMAT_2, FORMAT_3];

/** Returns the migrations that data of the given format still needs, in order. */
export function migrationsAfter(format: number): readonly Migration[] {
  return MIGRATIONS.filter((migration) => migration.format > format);
}
