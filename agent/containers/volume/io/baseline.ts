// The files that a volume has while no task has written to it.
import { dirname, join } from 'node:path';
import { isWithin } from '../../../../shared/model/volume/bind-paths.ts';
import { CONTENT_PATH } from '../../../../shared/shipped/archive.ts';
import { COPIED_FILES, COPYING } from '../../runtime/mounts/io/volume-contents.ts';
import { childrenOf, type Original } from '../../shipped/io/tree-changes.ts';
import { RECORD_FILE, readRecord } from '../../shipped/io/volume-records.ts';
import { readPlain, statOf } from '../../shipped/io/volume-tree.ts';
import { shippedFiles } from '../../shipped/io/written-state.ts';
import type { KnownFiles } from '../../shipped/known-files.ts';
import { DIRECTORY, EMPTY_FILE } from '../../shipped/merge.ts';
import { valuesByPath } from '../../shipped/record.ts';
import type { Volume } from '../types.ts';

export type Baseline = Readonly<{
  /** The version of a bind's shipped files. It is constant for other volumes. */
  version: string;
  original: Original;
  /** The path in the volume that has all of its files. */
  top: string;
  /** Reports whether a mounted path started with a directory. */
  isDirectory(subpath: string): boolean;
  /** Reports whether a mounted path is data from the start, because the source of its bind was missing or empty. */
  startsAsData(subpath: string): boolean;
  /** Reports whether the volume has received no other files since the baseline was read. */
  isCurrent(): Promise<boolean>;
}>;

const MAX_LIST_BYTES = 16 << 20;

/** Returns undefined if the volume of a bind has no shipped files, or if they are being replaced. */
export async function baselineOfBind(
  { mountpoint }: Volume,
  known: KnownFiles,
): Promise<Baseline | undefined> {
  const stamp = await stampOf(join(mountpoint, RECORD_FILE));
  const record = await readRecord(mountpoint);
  if (record === undefined || record.version === '') return undefined;
  const original = shippedFiles(record, known);
  const { contents } = original;
  const isFilled = (content: string) => content !== DIRECTORY && content !== EMPTY_FILE;
  return {
    version: record.version,
    original,
    top: CONTENT_PATH,
    isDirectory: (subpath) => contents.get(subpath)?.includes(DIRECTORY) ?? true,
    startsAsData: (subpath) =>
      !contents.entries().some(([path, own]) => isWithin(subpath, path) && own.some(isFilled)),
    isCurrent: async () => (await stampOf(join(mountpoint, RECORD_FILE))) === stamp,
  };
}

/**
 * Returns the files that an image has put into a volume, or undefined while they are being copied. `startedAtMs` is given
 * for a volume that has had only one container. If such a volume has no list of files, because an earlier version has
 * populated it, the image's files are those that were created before the start and modified before the volume existed.
 */
export async function baselineOfImage(
  { mountpoint, createdAtMs }: Volume,
  startedAtMs: () => number | undefined,
): Promise<Baseline | undefined> {
  const [list, copying] = [
    join(dirname(mountpoint), COPIED_FILES),
    join(dirname(mountpoint), COPYING),
  ];
  const stamp = await stampOf(list);
  if (await statOf(copying)) return undefined;
  const lines = String((await readPlain(list, MAX_LIST_BYTES)) ?? '')
    .split('\0')
    .slice(0, -1);
  const contents = valuesByPath(lines.map((line) => line.replace(/^d:\S*/, DIRECTORY)));
  const original: Original = {
    contents,
    children: childrenOf(contents.keys()),
    async matches(path, stats) {
      const { ino, size, mtimeMs, birthtimeMs, ctimeMs } = stats;
      const type = stats.isFile() ? 'f' : 'l';
      if (stamp === '')
        return mtimeMs < createdAtMs && (birthtimeMs || ctimeMs) < (startedAtMs() ?? 0);
      return contents.get(path)?.[0] === `${type}:${ino}:${size}:${Math.floor(mtimeMs / 1000)}`;
    },
  };
  return {
    version: 'image',
    original,
    top: '',
    isDirectory: () => true,
    startsAsData: () => false,
    isCurrent: async () => !(await statOf(copying)) && (await stampOf(list)) === stamp,
  };
}

/** Returns a string that changes whenever a file does. It is empty for a missing file. */
async function stampOf(path: string): Promise<string> {
  const stats = await statOf(path);
  return stats ? `${stats.ino} ${stats.size} ${stats.ctimeMs}` : '';
}
