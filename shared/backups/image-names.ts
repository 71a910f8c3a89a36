// The names of the files that hold a backup's images. They do not end with `.backup`, so they are not listed as backups.
import { backupName, type NamedBackup, parseBackupName } from './names.ts';

/** `blobSet` is a hash of the ids of the blobs that the list refers to. */
export type NamedImageList = Readonly<{
  name: string;
  clusterId: string;
  atMs: number;
  blobSet: string;
}>;

/** The `blobSet` of a list without blobs, which is the start of the SHA-256 of no data. */
export const NO_BLOBS = 'e3b0c44298fc1c14';

/** Returns the name of the image list that belongs to the cluster's backup of this time. */
export function imageListName(clusterId: string, atMs: number, blobSet: string): string {
  return backupName(clusterId, atMs).replace(/backup$/, `${blobSet}.images`);
}

/** Returns undefined if the file is not an image list. */
export function parseImageListName(name: string): NamedImageList | undefined {
  const [, start, blobSet = ''] = /^([^/]+)\.([0-9a-f]{16})\.images$/.exec(name) ?? [];
  const backup = start === undefined ? undefined : parseBackupName(`${start}.backup`);
  if (backup?.volume !== '') return undefined;
  return { name, clusterId: backup.clusterId, atMs: backup.atMs, blobSet };
}

/** Returns the image lists of a cluster, oldest first. */
export function imageListsOf(names: readonly string[], clusterId: string): NamedImageList[] {
  return names
    .toSorted()
    .flatMap((name) => parseImageListName(name) ?? [])
    .filter((list) => list.clusterId === clusterId);
}

/** Returns the newest image list of a cluster that is not later than the backup. */
export function lastImageList(
  names: readonly string[],
  { clusterId, atMs }: Pick<NamedBackup, 'clusterId' | 'atMs'>,
): NamedImageList | undefined {
  return imageListsOf(names, clusterId).findLast((list) => list.atMs <= atMs);
}

/**
 * Returns the image list of a cluster's backup. A backup that was interrupted has none, and uses the previous list
 * unless that is empty.
 */
export function imageListFor(
  names: readonly string[],
  backup: Pick<NamedBackup, 'clusterId' | 'atMs'>,
): NamedImageList | undefined {
  const list = lastImageList(names, backup);
  return list?.atMs === backup.atMs || list?.blobSet !== NO_BLOBS ? list : undefined;
}

/** Returns the name prefix of a cluster's blobs. */
export function blobsOf(clusterId: string): string {
  return `shoal-blob-${clusterId}-`;
}

export function blobName(clusterId: string, id: string): string {
  return `${blobsOf(clusterId)}${id}.blob`;
}

/** Returns the id in the name of a cluster's blob, or of the temporary file that a crash has left of a blob. */
export function blobIdOf(name: string, clusterId: string): string | undefined {
  const start = blobsOf(clusterId);
  if (!name.startsWith(start)) return undefined;
  return /^([0-9a-f]{32})\.blob(\.[\w-]+\.tmp)?$/.exec(name.slice(start.length))?.[1];
}
