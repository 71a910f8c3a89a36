// Finds out whether tasks have written to the volume of a bind.

import { join } from 'node:path';
import { isWithin } from '../../../../shared/model/volume/bind-paths.ts';
import { CONTENT_PATH } from '../../../../shared/shipped/archive.ts';
import type { KnownFiles } from '../known-files.ts';
import { BYTECODE } from '../merge.ts';
import { type ShippedRecord, valuesByPath } from '../record.ts';
import { childrenOf, hasChanged, type Original } from './tree-changes.ts';
import { readRecord } from './volume-records.ts';
import { readContent, statOf } from './volume-tree.ts';

/** Reports whether a container has added, changed or removed a file since the volume received its shipped files. */
export async function isWritten(root: string): Promise<boolean> {
  if ((await statOf(join(root, CONTENT_PATH))) === undefined) return false;
  const record = await readRecord(root);
  if (record === undefined) return true;
  const isIgnored = (path: string, isDirectory: boolean) =>
    !isWithin(CONTENT_PATH, path) || (!isDirectory && BYTECODE.test(path));
  return hasChanged({ root, original: shippedFiles(record), isIgnored });
}

/** Returns the files of a record. `known` saves later searches from reading the files that have not changed. */
export function shippedFiles({ version, entries }: ShippedRecord, known?: KnownFiles): Original {
  const contents = valuesByPath(entries);
  // An unfinished update can have removed any file.
  const required = version === '' ? [] : [...contents.keys()].filter((one) => !BYTECODE.test(one));
  return {
    contents,
    children: childrenOf(required),
    async matches(path, stats, file) {
      const expected = contents.get(path);
      if (expected === undefined) return false;
      const read = () => readContent(file, stats);
      const found = await (known?.fingerprintOf(path, stats, read) ?? read());
      return found !== undefined && expected.includes(found);
    },
  };
}
