import { CONTENT_PATH, type ShippedEntry } from '../archive.ts';
import { digestOf } from './package.ts';

/** Identifies the type and the content of a file, but not its mode or its owner. */
export function contentOf(type: ShippedEntry['type'], data: Uint8Array): string {
  return type === 'directory' ? type : `${type}:${digestOf(data)}`;
}

/** Returns the path of an entry in a volume. */
export function volumePathOf({ path }: Pick<ShippedEntry, 'path'>): string {
  return path === '' ? CONTENT_PATH : `${CONTENT_PATH}/${path}`;
}

/** Returns a line `CONTENT PATH` for each entry. Volumes store these lines, so their format must not change. */
export function fingerprintsOf(entries: readonly ShippedEntry[]): string[] {
  return entries.map((entry) => `${contentOf(entry.type, entry.data)} ${volumePathOf(entry)}`);
}
