import { readFile } from 'node:fs/promises';
import { replaceFile } from '../../../shared/io/replace-file.ts';
import { asObject } from '../../../shared/json/fields.ts';
import type { LastUsesFile } from '../collector.ts';

/**
 * Persists the last-use times of images. A missing or unreadable file is treated as empty, which restarts every image's
 * unused period.
 */
export function lastUsesFile(path: string): LastUsesFile {
  return {
    async load() {
      try {
        const entries = Object.entries(asObject(JSON.parse(await readFile(path, 'utf8'))));
        return new Map(
          entries.filter((entry): entry is [string, number] => Number.isFinite(entry[1])),
        );
      } catch {
        return new Map();
      }
    },
    save: (uses) => replaceFile(path, JSON.stringify(Object.fromEntries(uses))),
  };
}
