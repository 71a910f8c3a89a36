// Restores the images that are in no registry, and the large shipped files, that belong to a backup of a cluster.
import { BackupFileError } from '../../shared/backups/format.ts';
import {
  distinctBlobs,
  entryTitle,
  type StoredBlob,
  type StoredEntry,
  type StoredFiles,
  type StoredImage,
  storedEntries,
} from '../../shared/backups/image-list.ts';
import { blobName, imageListFor, type NamedImageList } from '../../shared/backups/image-names.ts';
import { openBlob, openImageList } from '../../shared/backups/io/sealed-images.ts';
import { backupName, type NamedBackup } from '../../shared/backups/names.ts';
import { digestOfName } from '../../shared/docker/reference.ts';
import { messageOf } from '../../shared/errors.ts';
import { type Engine, isNotFound } from '../engine/io/engine.ts';
import { OutageError } from '../follow/io/follow.ts';
import { transfer } from '../follow/io/transfer.ts';
import type { BackupSource } from './io/backup-source.ts';
import { imageLayout } from './io/image-layout.ts';
import { upload } from './io/restore.ts';

/** The images and shipped files of a backup. `entryTitle()` names an entry. */
export type BackupImages = Readonly<{
  clusterId: string;
  entries: readonly StoredEntry[];
  /** The uncompressed size of the entries. A layer that images share counts once. */
  bytes: number;
  /** Messages about what the backup lacks, and about images that other nodes cannot fetch. */
  warnings: readonly string[];
}>;

/** `loaded` and `present` have the titles of entries. `failures` has the error message of each entry that was not restored. */
export type RestoredImages = Readonly<{
  loaded: string[];
  present: string[];
  failures: Map<StoredEntry, string>;
}>;

type Read = (blob: StoredBlob) => AsyncIterable<Uint8Array>;

/** Maximum number of image lists to try. With a wrong passphrase, all of them fail. */
const MAX_LISTS = 3;

/**
 * Lists the images and shipped files of a cluster's backup. It needs no daemon, and downloads no image. Throws if neither
 * its image list nor an earlier one can be read.
 */
export async function imagesOfBackup(
  source: BackupSource,
  backup: Pick<NamedBackup, 'clusterId' | 'atMs'>,
  passphrase: string,
): Promise<BackupImages> {
  const { clusterId } = backup;
  const { found, failures } = await readImageList(source, backup, passphrase);
  const [failure] = failures;
  const isOwnDamaged = failure?.list.atMs === backup.atMs;
  const reason = isOwnDamaged
    ? `the image list ${failure.list.name} cannot be read (${failure.message})`
    : 'the backup has no image list';
  if (found === undefined) {
    if (isOwnDamaged) throw new Error(`${failure.list.name}: ${failure.message}`);
    const warnings = failures.map(
      ({ list, message }) =>
        `${reason}, and the earlier list ${list.name} cannot be read: ${message}`,
    );
    return { clusterId, entries: [], bytes: 0, warnings };
  }
  const { list, all } = found;
  const warnings = all.flatMap((entry) => {
    if (entry.kind === 'missing') return `${entry.name} is not in the backup: ${entry.error}`;
    if (entry.kind === 'shipped' || digestOfName(entry.name) !== undefined) return [];
    return `a service uses image ${entry.name} without a digest, so nodes cannot fetch it from each other: run "shoal backup restore ${backupName(clusterId, backup.atMs)} --images-only" on each node that needs it`;
  });
  if (list.atMs !== backup.atMs) {
    warnings.unshift(
      `${reason}, and the earlier list ${list.name} is used instead: newer images can be missing`,
    );
  }
  const bytes = distinctBlobs(all).reduce((sum, { size }) => sum + size, 0);
  return { clusterId, entries: storedEntries(all), bytes, warnings };
}

/** Returns the newest image list up to the backup that can be read, and the errors of the newer ones. */
async function readImageList(
  source: BackupSource,
  backup: Pick<NamedBackup, 'clusterId' | 'atMs'>,
  passphrase: string,
) {
  const names = new Set(await source.list());
  const failures: Readonly<{ list: NamedImageList; message: string }>[] = [];
  while (failures.length < MAX_LISTS) {
    const list = imageListFor([...names], backup);
    if (list === undefined) break;
    try {
      const all = await openImageList(list, await source.read(list.name), passphrase);
      return { found: { list, all }, failures };
    } catch (error) {
      failures.push({ list, message: messageOf(error) });
      // After a network error, the next attempt can still read this list.
      if (!(error instanceof BackupFileError)) break;
      names.delete(list.name);
    }
  }
  return { found: undefined, failures };
}

/**
 * Loads the entries that the daemon lacks. The daemon must be a manager of the restored cluster, and the other nodes
 * fetch the content from it. An entry that fails does not stop the others, and a second call continues where the first
 * has stopped. `progress` receives the number of bytes that have been loaded.
 */
export async function restoreImages(
  engine: Engine,
  source: BackupSource,
  { clusterId, entries }: BackupImages,
  progress: (bytes: number) => void,
): Promise<RestoredImages> {
  let bytes = 0;
  async function* read(blob: StoredBlob): AsyncGenerator<Uint8Array> {
    const name = blobName(clusterId, blob.id);
    try {
      for await (const chunk of openBlob(blob, await source.read(name))) {
        bytes += chunk.length;
        progress(bytes);
        yield chunk;
      }
    } catch (error) {
      throw new Error(`${name}: ${messageOf(error)}`, { cause: error });
    }
  }
  const absent: StoredImage[] = [];
  for (const entry of entries)
    if (entry.kind === 'image' && !(await hasImage(engine, entry.digest))) absent.push(entry);
  // One archive downloads shared layers once. If it fails, the loop below loads and reports each image separately.
  if (absent.length > 1) await loadImages(engine, absent, read).catch(() => undefined);
  const result: RestoredImages = { loaded: [], present: [], failures: new Map() };
  for (const entry of entries) {
    try {
      let isNew = entry.kind === 'image' && absent.includes(entry);
      const send = async (isRetry: boolean) => {
        if (entry.kind === 'image') await restoreImage(engine, entry, read);
        else isNew = (await restoreFiles(engine, entry, read)) || isRetry;
      };
      await transfer({ subject: entryTitle(entry), send });
      (isNew ? result.loaded : result.present).push(entryTitle(entry));
    } catch (error) {
      if (error instanceof OutageError) throw error;
      result.failures.set(entry, messageOf(error));
    }
  }
  return result;
}

async function restoreImage(engine: Engine, image: StoredImage, read: Read): Promise<void> {
  const { digest, tags, signatures } = image;
  if (!(await hasImage(engine, digest))) await loadImages(engine, [image], read);
  if (!(await hasImage(engine, digest)))
    throw new Error('the daemon has loaded the image with another digest');
  for (const tag of tags) {
    // An existing tag can name a newer build.
    if (await hasImage(engine, tag)) continue;
    const colon = tag.lastIndexOf(':');
    const query = new URLSearchParams({ repo: tag.slice(0, colon), tag: tag.slice(colon + 1) });
    await engine.post(`/images/${digest}/tag?${query}`);
  }
  if (signatures.length === 0) return;
  const path = `/images/${digest}/signatures`;
  const { Signatures } = await engine.get<{ Signatures: { Signature: string }[] }>(path);
  for (const { payload, signature } of signatures) {
    if (!Signatures.some(({ Signature }) => Signature === signature))
      await engine.post(path, { Payload: payload, Signature: signature });
  }
}

function loadImages(engine: Engine, images: readonly StoredImage[], read: Read): Promise<void> {
  return upload(engine, '/images/load', imageLayout(images, read));
}

async function hasImage(engine: Engine, name: string): Promise<boolean> {
  try {
    await engine.get(`/images/${encodeURI(name)}/json`);
    return true;
  } catch (error) {
    if (isNotFound(error)) return false;
    throw error;
  }
}

/** Reports whether the archive was uploaded. The daemon sends it to the other managers. */
async function restoreFiles(engine: Engine, files: StoredFiles, read: Read): Promise<boolean> {
  const path = `/secrets/${encodeURIComponent(files.name)}/blob`;
  if ((await engine.get<{ Stored: boolean }>(path)).Stored) return false;
  for (const blob of files.blobs) await upload(engine, path, read(blob));
  return true;
}
