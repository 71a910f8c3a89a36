import {
  blobIdOf,
  blobsOf,
  imageListsOf,
  type NamedImageList,
} from '../../../../../shared/backups/image-names.ts';
import { readBlobIds } from '../../../../../shared/backups/io/sealed-images.ts';
import { backupsOf, timeOf } from '../../../../../shared/backups/names.ts';
import { messageOf } from '../../../../../shared/errors.ts';
import { removeExpired } from '../../retention.ts';
import type { ImageRun } from '../types.ts';

/**
 * Removes the image lists that no stored backup uses, and then the blobs that no remaining list refers to. Throws and
 * removes no blob if a list cannot be read. `written` is the name of the image list of this run, if it has one.
 */
export async function pruneImages(
  { files, clusterId, atMs }: Pick<ImageRun, 'files' | 'clusterId' | 'atMs'>,
  written: string | undefined,
  signal: AbortSignal,
): Promise<void> {
  // The blobs are listed first, so that a blob that is stored later is never a candidate.
  const blobs = await files.list(blobsOf(clusterId), signal);
  const names = (await files.list(backupsOf(clusterId), signal)).map(({ name }) => name);
  const times = names.flatMap((name) => timeOf(name, clusterId) ?? []);
  if (!times.includes(atMs) || (written !== undefined && !names.includes(written)))
    throw new Error("the store's listing lacks the backup that was just written");
  const lists = imageListsOf(names, clusterId);
  const expired = unusedLists(lists, times, atMs);
  const locked = await removeExpired(files, expired, signal);
  const kept = lists.filter(({ name }) => !expired.includes(name) || locked.includes(name));

  const unused = new Set(blobs.flatMap(({ name }) => blobIdOf(name, clusterId) ?? []));
  // Lists with the same hash refer to the same blobs, so the cost grows with the deployments and not with the backups.
  for (const list of [...new Map(kept.map((one) => [one.blobSet, one])).values()].reverse()) {
    if (unused.size === 0) break;
    try {
      for (const id of await readBlobIds(list, await files.read(list.name, signal)))
        unused.delete(id);
    } catch (error) {
      throw new Error(`cannot read ${list.name}: ${messageOf(error)}`, { cause: error });
    }
  }
  const isGarbage = (name: string) => unused.has(blobIdOf(name, clusterId) ?? '');
  await removeExpired(files, blobs.map(({ name }) => name).filter(isGarbage), signal);
}

/** A list serves the backups from its own time up to the next list (see `imageListFor`). */
function unusedLists(
  lists: readonly NamedImageList[],
  backupTimes: readonly number[],
  latestMs: number,
): string[] {
  return lists
    .filter(({ atMs }) => {
      const untilMs = lists.find((later) => later.atMs > atMs)?.atMs ?? Number.POSITIVE_INFINITY;
      return atMs < latestMs && !backupTimes.some((time) => time >= atMs && time < untilMs);
    })
    .map(({ name }) => name);
}
