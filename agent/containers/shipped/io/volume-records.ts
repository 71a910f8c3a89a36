// The files next to `content` in the volume of a bind. They move with the volume, and are part of its backups.

import { randomUUID } from 'node:crypto';
import { rename, rm, unlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { BindPreparationJson } from '../../../../shared/docker/api/bind-files.ts';
import { syncDirectory } from '../../../../shared/io/disk-sync.ts';
import { ifNotFound } from '../../../../shared/io/if-not-found.ts';
import { parseJson } from '../../../../shared/json/fields.ts';
import {
  arrayOf,
  isBoolean,
  isString,
  objectWith,
  type Shape,
} from '../../../../shared/json/shape.ts';
import { isRecord, type ShippedRecord } from '../record.ts';
import { readPlain } from './volume-tree.ts';

export const RECORD_FILE = 'shipped.json';
const PREPARATION_FILE = 'shipped-next.json';
const HISTORY_FILE = 'shipped-history.json';
const MAX_FILE_BYTES = 64 << 20;
const MAX_VERSIONS = 30;
/** Limits the history of a large source, whose versions can differ in all files. */
const MAX_HISTORY_LINES = 60_000;

/** The decisions of the deployment that is about to start tasks with the version `Secret`. */
export type Preparation = Omit<BindPreparationJson, 'Source' | 'Nodes'>;

/** The fingerprints of a version, as their difference from the next newer one. */
type Revision = Readonly<{ version: string; added: readonly string[]; removed: readonly string[] }>;

const isLines = arrayOf(isString);
const isHistory = arrayOf(objectWith({ version: isString, added: isLines, removed: isLines }));

export const isPreparation = objectWith({
  Secret: isString,
  Databases: isLines,
  Keep: isLines,
  Overwrite: isLines,
  Strict: isBoolean,
});

export const readRecord = (root: string) => read<ShippedRecord>(root, RECORD_FILE, isRecord);

export const writeRecord = (root: string, record: ShippedRecord) =>
  write(root, RECORD_FILE, record);

/** Returns undefined if the volume is prepared for another version. */
export async function readPreparation(
  root: string,
  version: string,
): Promise<Preparation | undefined> {
  const found = await read<Preparation>(root, PREPARATION_FILE, isPreparation);
  return found?.Secret === version ? found : undefined;
}

export function writePreparation(root: string, preparation: Preparation): Promise<void> {
  const { Secret, Databases, Keep, Overwrite, Strict } = preparation;
  return write(root, PREPARATION_FILE, { Secret, Databases, Keep, Overwrite, Strict });
}

/** Removes the preparation for a version, so that its choices do not apply to a later return to that version. */
export async function removePreparation(root: string, version: string): Promise<void> {
  if ((await readPreparation(root, version)) === undefined) return;
  await unlink(join(root, PREPARATION_FILE)).catch(ifNotFound(undefined));
  await syncDirectory(root);
}

/** Returns the fingerprints of a version that the volume has had. A rollback's client does not have them. */
export async function earlierEntries(root: string, version: string): Promise<string[] | undefined> {
  const lines = new Set<string>();
  for (const revision of (await read<Revision[]>(root, HISTORY_FILE, isHistory)) ?? []) {
    for (const line of revision.removed) lines.delete(line);
    for (const line of revision.added) lines.add(line);
    if (revision.version === version) return [...lines];
  }
  return undefined;
}

/** Adds the fingerprints of a version that is about to be replaced to the history. */
export async function addToHistory(
  root: string,
  { version, entries }: ShippedRecord,
): Promise<void> {
  const [newest, ...older] = (await read<Revision[]>(root, HISTORY_FILE, isHistory)) ?? [];
  if (version === '' || newest?.version === version) return;
  const history: Revision[] = [{ version, added: entries, removed: [] }];
  if (newest !== undefined) {
    const [own, other] = [new Set(entries), new Set(newest.added)];
    const added = newest.added.filter((line) => !own.has(line));
    const removed = entries.filter((line) => !other.has(line));
    history.push({ version: newest.version, added, removed }, ...older);
  }
  let lines = 0;
  const kept = history.slice(0, MAX_VERSIONS).filter(({ added, removed }) => {
    lines += added.length + removed.length;
    return lines <= MAX_HISTORY_LINES;
  });
  await write(root, HISTORY_FILE, kept);
}

async function read<T>(root: string, name: string, isValid: Shape): Promise<T | undefined> {
  const json = parseJson(String((await readPlain(join(root, name), MAX_FILE_BYTES)) ?? ''));
  return isValid(json) ? (json as T) : undefined;
}

/** The temporary file is outside of `root`, because a container can mount the whole volume. */
async function write(root: string, name: string, json: object): Promise<void> {
  const staged = join(dirname(root), `.${name}.${randomUUID()}`);
  try {
    await writeFile(staged, JSON.stringify(json), { mode: 0o600, flush: true, flag: 'wx' });
    await rename(staged, join(root, name));
  } catch (error) {
    await rm(staged, { force: true });
    throw error;
  }
  await syncDirectory(root);
}
