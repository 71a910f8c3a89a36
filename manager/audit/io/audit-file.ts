import { appendFile, readFile, rename, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { createDirectory, syncDirectory } from '../../../shared/io/disk-sync.ts';
import type { AuditFile } from '../audit-log.ts';
import type { Category } from '../entries.ts';

const MIB = 1024 * 1024;
/** Size at which a file is rotated. 8 MiB hold about 40,000 entries. */
const MAX_BYTES: Readonly<Record<Category, number>> = {
  changes: 8 * MIB,
  rejected: 2 * MIB,
  'sign-ins': 2 * MIB,
  'failed-sign-ins': 2 * MIB,
};

/** Stores each category in `CATEGORY.log` and one rotated file, readable only by root. */
export function auditFile(directory: string, maxBytes?: number): AuditFile {
  const pathOf = (category: Category) => join(directory, `${category}.log`);
  return {
    async append(category, lines) {
      const path = pathOf(category);
      const size = await sizeOf(path);
      if (size === undefined) await createDirectory(directory, 0o700);
      const isFull = (size ?? 0) >= (maxBytes ?? MAX_BYTES[category]);
      if (isFull) await rename(path, `${path}.1`);
      await appendFile(path, `${lines.join('\n')}\n`, { mode: 0o600, flush: true });
      if (size === undefined || isFull) await syncDirectory(directory);
    },
    async read(category) {
      const path = pathOf(category);
      const texts = [await textOf(`${path}.1`), await textOf(path)];
      return texts.flatMap((text) => text.split('\n')).filter((line) => line !== '');
    },
  };
}

async function sizeOf(path: string): Promise<number | undefined> {
  try {
    return (await stat(path)).size;
  } catch (error) {
    return ifMissing(error, undefined);
  }
}

async function textOf(path: string): Promise<string> {
  try {
    return await readFile(path, 'utf8');
  } catch (error) {
    return ifMissing(error, '');
  }
}

function ifMissing<T>(error: unknown, value: T): T {
  if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return value;
  throw error;
}
