import { readFile } from 'node:fs/promises';
import { ifNotFound } from '../../../../shared/io/if-not-found.ts';
import { replaceFile } from '../../../../shared/io/replace-file.ts';
import { parseJson } from '../../../../shared/json/fields.ts';
import {
  arrayOf,
  isString,
  objectWith,
  optional,
  recordOf,
} from '../../../../shared/json/shape.ts';
import type { TaskMount } from '../task-mounts.ts';

/** The facts about a volume that its files do not show. */
export type WriteRecord = Readonly<{
  /** How tasks have mounted the volume, including those whose containers are gone. */
  mounts: readonly TaskMount[];
  /** The version of the baseline with which the volume was found to hold data. */
  writtenAt?: string | undefined;
}>;

const isMount = objectWith({
  subpath: isString,
  target: isString,
  covered: arrayOf(isString),
  database: optional(isString),
});
const isRecords = recordOf(objectWith({ mounts: arrayOf(isMount), writtenAt: optional(isString) }));

/** Throws if the file cannot be read or is damaged. */
export async function readWriteRecords(file: string): Promise<Map<string, WriteRecord>> {
  const stored = parseJson(await readFile(file, 'utf8').catch(ifNotFound('{}')));
  if (!isRecords(stored)) throw new Error(`${file} is damaged`);
  return new Map(Object.entries(stored as Record<string, WriteRecord>));
}

export function saveWriteRecords(
  file: string,
  records: ReadonlyMap<string, WriteRecord>,
): Promise<void> {
  return replaceFile(file, JSON.stringify(Object.fromEntries(records)));
}
