// Keeps shipped files in a local volume, and updates them file by file. The files are under `content`, and the records of
// `volume-records.ts` are next to them.

import type { Stats } from 'node:fs';
import { mkdir, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { BindCompareJson, BindCopyJson } from '../../../../shared/docker/api/bind-files.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { below } from '../../../../shared/model/volume/bind-paths.ts';
import {
  CONTENT_PATH,
  SHIPPED_MODE_BITS,
  type ShippedEntry,
} from '../../../../shared/shipped/archive.ts';
import { fingerprintsOf, volumePathOf } from '../../../../shared/shipped/io/fingerprints.ts';
import { syncFileSystem, syncTree } from '../../../host/disk/io/tree-sync.ts';
import { type Conflict, type Merge, mergeFiles } from '../merge.ts';
import { nextWriter, withOwners } from '../owners.ts';
import {
  type Attributes,
  attributesText,
  basesOf,
  keptBases,
  mergedAttributes,
  recordDuring,
  type ShippedRecord,
  treeOf,
  valuesByPath,
  type Writer,
} from '../record.ts';
import { replacePath, reportingRaces, setAttributes } from './replace-files.ts';
import {
  addToHistory,
  earlierEntries,
  type Preparation,
  readPreparation,
  readRecord,
  removePreparation,
  writeRecord,
} from './volume-records.ts';
import { inDirectory, type Scan, scanVolume, statOf } from './volume-tree.ts';
import { writeEntries } from './write-entries.ts';
import { isWritten } from './written-state.ts';

/** Returns a directory next to the volume's data, where no container can reach it. */
const stagingOf = (root: string) => join(dirname(root), '.shipping');
const MAX_LISTED_CONFLICTS = 5;

export type Seed = Readonly<{
  version: string;
  /** The path in the volume that the container mounts. */
  subpath: string;
  /** The paths in the volume that are data directories of the container's database. */
  databases?: readonly string[];
  /** The user of the container, unless it mounts the volume read-only. */
  writer?: Writer | undefined;
  read: () => Promise<readonly ShippedEntry[]>;
}>;

type Comparison = Scan & Readonly<{ merge: Merge }>;

/**
 * Gives a volume a version of its shipped files, and keeps what tasks have written. Returns the paths that stay as they
 * are because of an unresolved conflict. If the version's deployment expected no such conflict, it throws
 * ShoalError `failed-precondition` instead, and changes nothing. `root` is the volume's data directory. Calls must not
 * overlap.
 */
export function seedVolume(root: string, seed: Seed): Promise<readonly string[]> {
  return reportingRaces(async () => {
    const { version } = seed;
    const parts = seed.subpath.split('/');
    const [record, preparation] = [await currentRecord(root), await readPreparation(root, version)];
    const writer = nextWriter(record?.writer, seed.writer);
    const isCurrent =
      record?.version === version &&
      !(preparation && record.bases?.length) &&
      (!record.hasCommitted || sameValue(writer, record.writer));
    const earlier = isCurrent ? await openConflicts(root, record) : [];
    if (isCurrent && !(await isMissing(root, parts))) {
      if (preparation) await removePreparation(root, version);
      return earlier;
    }
    const entries = withOwners(await seed.read(), record, writer);
    // An interrupted update can have left hard links there, whose later removal would look like a change of their files.
    await rm(stagingOf(root), { recursive: true, force: true });
    // A deployment ships only directories if the project lacks the source, which is not a request to remove files.
    const isPlaceholder = !preparation && entries.every(({ type }) => type === 'directory');
    const isKept = isCurrent || (isPlaceholder && (await isWritten(root)));
    const undecided = isKept
      ? earlier
      : await update(root, { ...seed, writer }, entries, record, preparation);
    // A volume that a copy has filled has no record yet, but a rollback can return to this version.
    if (isKept && record === undefined)
      await addToHistory(root, { version, entries: fingerprintsOf(entries) });
    if (await isMissing(root, parts)) {
      await staged(root, [[CONTENT_PATH, entries]], (staging) => addMissing(staging, root, parts));
      await syncFileSystem(root);
    }
    await removePreparation(root, version);
    return undecided;
  });
}

/** Returns what `seedVolume` would do with a version if no conflict were decided. It changes nothing. */
export function compareVolume(
  root: string,
  { Secret, Files, Databases }: BindCompareJson,
): Promise<BindCopyJson> {
  return reportingRaces(async () => {
    const record = await currentRecord(root);
    const isSame = record?.version === Secret;
    if (isSame && !record.bases?.length) return { State: 'current' };
    const entries = Files ?? (isSame ? record.entries : await earlierEntries(root, Secret));
    if (entries === undefined) return { State: 'unknown-version' };
    const { merge } = await compare(root, record, entries, Databases, []);
    const kept = new Set((await readPreparation(root, Secret))?.Keep);
    const Conflicts = merge.conflicts.map(({ path, kind }) => ({
      Path: path,
      Kind: kind,
      ...(kept.has(path) && { Kept: true as const }),
    }));
    return { State: 'compared', Changes: merge.replacements.length, Conflicts };
  });
}

/** Returns the paths of the conflicts that the update to the volume's present version has left undecided. */
async function openConflicts(root: string, record: ShippedRecord): Promise<string[]> {
  if (!record.bases?.length) return [];
  const { merge } = await compare(root, record, record.entries, record.databases ?? [], []);
  return merge.conflicts.filter(needsChoice).map(({ path }) => path);
}

const needsChoice = ({ kind }: Conflict): boolean => kind !== 'shipped-database';

/** A volume without `content` starts again, whatever was shipped before. */
async function currentRecord(root: string): Promise<ShippedRecord | undefined> {
  return (await statOf(join(root, CONTENT_PATH))) && readRecord(root);
}

async function compare(
  root: string,
  record: ShippedRecord | undefined,
  entries: readonly string[],
  databases: readonly string[],
  overwritten: readonly string[],
): Promise<Comparison> {
  const [bases, wanted] = [basesOf(record), treeOf(entries)];
  const scan = await scanVolume(root, (path) => bases.has(path) || wanted.has(path));
  const input = { bases, wanted, local: scan.local, databases, overwritten: new Set(overwritten) };
  return { ...scan, merge: mergeFiles(input) };
}

/** Returns the paths of the undecided conflicts. */
async function update(
  root: string,
  { version, databases: own = [], writer }: Seed,
  entries: readonly ShippedEntry[],
  before: ShippedRecord | undefined,
  preparation: Preparation | undefined,
): Promise<string[]> {
  const fingerprints = fingerprintsOf(entries);
  const databases = [...new Set([...own, ...(preparation?.Databases ?? before?.databases ?? [])])];
  const compared = await compare(
    root,
    before,
    fingerprints,
    databases,
    preparation?.Overwrite ?? [],
  );
  const { merge, stats } = compared;
  const kept = new Set(preparation?.Keep);
  const undecided = merge.conflicts.filter((one) => needsChoice(one) && !kept.has(one.path));
  if (preparation?.Strict && undecided.length > 0) throw conflictError(undecided);

  const bases = keptBases(
    basesOf(before),
    treeOf(fingerprints),
    undecided.flatMap(({ paths }) => paths),
  );
  const attributes = entries.map((entry) => `${attributesText(entry)} ${volumePathOf(entry)}`);
  const owned = entries.some(({ isCommitted }) => isCommitted) && { hasCommitted: true, writer };
  const after = { version, entries: fingerprints, bases, attributes, databases, ...owned };
  const wanted = withLocalAttributes(entries, before, compared);
  const trees = merge.replacements.map(({ path, entries: paths }, index) => {
    const own = paths.flatMap((one) => {
      const entry = wanted.get(one);
      return entry ? { ...entry, path: below(path, one) } : [];
    });
    return [String(index), own] as const;
  });
  await staged(root, trees, async (staging) => {
    if (before) await addToHistory(root, before);
    await writeRecord(root, recordDuring(before, after, merge));
    for (const [index, one] of merge.replacements.entries()) {
      const source = one.entries.length > 0 ? join(staging, String(index)) : undefined;
      await replacePath(root, one, stats.get(one.path), source);
    }
    for (const path of merge.matching) {
      const [entry, seen] = [wanted.get(path), stats.get(path)];
      if (!entry || !seen || entry.type === 'link') continue;
      if (attributesText(entry) !== attributesText(attributesOf(seen)))
        await setAttributes(root, path, seen, entry);
    }
  });
  await syncFileSystem(root);
  await writeRecord(root, after);
  return undecided.map(({ path }) => path);
}

/** Returns the entries by their path in the volume, with the modes and the owners that tasks have set. */
function withLocalAttributes(
  entries: readonly ShippedEntry[],
  record: ShippedRecord | undefined,
  { stats, merge }: Comparison,
): Map<string, ShippedEntry> {
  const shipped = valuesByPath(record?.attributes ?? []);
  const merged = (entry: ShippedEntry): ShippedEntry => {
    const [seen, bases] = [stats.get(volumePathOf(entry)), shipped.get(volumePathOf(entry))];
    const type = seen?.isDirectory() ? 'directory' : seen?.isFile() && 'file';
    if (seen === undefined || type !== entry.type) return entry;
    const local = attributesOf(seen);
    if (bases !== undefined) return { ...entry, ...mergedAttributes(bases, local, entry) };
    if (!merge.isWritten) return entry;
    // It is unknown who has set the attributes, so no permission is taken away.
    return { ...entry, ...local, mode: local.mode | (entry.type === 'file' ? entry.mode : 0) };
  };
  return new Map(entries.map((entry) => [volumePathOf(entry), merged(entry)]));
}

const attributesOf = ({ mode, uid, gid }: Stats): Attributes => ({
  mode: mode & SHIPPED_MODE_BITS,
  uid,
  gid,
});

/** Writes trees durably to the staging directory, by name, and removes the directory after `work`. */
async function staged(
  root: string,
  trees: readonly (readonly [string, readonly ShippedEntry[]])[],
  work: (staging: string) => Promise<void>,
): Promise<void> {
  const staging = stagingOf(root);
  await mkdir(staging, { mode: 0o700 });
  try {
    for (const [name, entries] of trees) await writeEntries(join(staging, name), entries);
    await syncTree(staging);
    await work(staging);
  } finally {
    await rm(staging, { recursive: true, force: true });
  }
}

function conflictError(conflicts: readonly Conflict[]): ShoalError {
  const names = conflicts
    .slice(0, MAX_LISTED_CONFLICTS)
    .map(({ path }) => below(CONTENT_PATH, path) || 'the source');
  return new ShoalError(
    'failed-precondition',
    `cannot update the files of a bind, because a task has changed ${names.join(', ')}${conflicts.length > names.length ? ' and more' : ''} since the plan: deploy again, and choose with --keep-file or --overwrite-file`,
  );
}

/** Creates the path that a container mounts, from the staged files or as a directory. Never replaces a file. */
async function addMissing(from: string, to: string, parts: readonly string[]): Promise<void> {
  const [name, ...rest] = parts;
  if (name === undefined) return;
  const [source, target] = [join(from, name), join(to, name)];
  const [wanted, existing] = [await statOf(source), await statOf(target)];
  if (existing === undefined) {
    if (wanted !== undefined) return rename(source, target);
    await mkdir(target, { mode: 0o755 });
  } else if (!existing.isDirectory()) return;
  await inDirectory(target, (directory) => addMissing(source, directory, rest));
}

async function isMissing(parent: string, [name, ...rest]: readonly string[]): Promise<boolean> {
  if (name === undefined) return false;
  const stats = await statOf(join(parent, name));
  if (!stats?.isDirectory()) return stats === undefined;
  return inDirectory(join(parent, name), (directory) => isMissing(directory, rest));
}
