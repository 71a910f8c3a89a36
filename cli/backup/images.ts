// Restores the images that are in no registry, and the large shipped files, that belong to a backup of a cluster.
import {
  distinctBlobs,
  entryTitle,
  type StoredBlob,
  type StoredEntry,
  type StoredFiles,
  type StoredImage,
  storedEntries,
} from '../../shared/backups/image-list.ts';
import { blobName, imageListFor } from '../../shared/backups/image-names.ts';
import { backupName, type NamedBackup } from '../../shared/backups/names.ts';
import { digestOfName } from '../../shared/docker/reference.ts';
import { messageOf } from '../../shared/errors.ts';
import { openBlob, openImageList } from '../../shared/io/sealed-images.ts';
import { type Engine, EngineError } from '../engine/io/engine.ts';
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

/** `loaded` and `present` have the titles of entries. `failures` has a message for each entry that was not restored. */
export type RestoredImages = Readonly<{ loaded: string[]; present: string[]; failures: string[] }>;

type Read = (blob: StoredBlob) => AsyncIterable<Uint8Array>;

/**
 * Lists the images and shipped files of a cluster's backup. It needs no daemon, and downloads no image. Throws if the
 * image list cannot be read.
 */
export async function imagesOfBackup(
  source: BackupSource,
  backup: Pick<NamedBackup, 'clusterId' | 'atMs'>,
  passphrase: string,
): Promise<BackupImages> {
  const { clusterId } = backup;
  const list = imageListFor(await source.list(), backup);
  const isOwn = list?.atMs === backup.atMs;
  const none = { clusterId, entries: [], bytes: 0 };
  if (list === undefined) return { ...none, warnings: [] };
  const all = await openImageList(list, await source.read(list.name), passphrase).catch(
    (error: unknown) => {
      if (isOwn) throw new Error(`${list.name}: ${messageOf(error)}`, { cause: error });
      return messageOf(error);
    },
  );
  const fallback = `the backup has no image list, and the earlier list ${list.name}`;
  if (typeof all === 'string') return { ...none, warnings: [`${fallback} cannot be read: ${all}`] };
  const warnings = all.flatMap((entry) => {
    if (entry.kind === 'missing') return `${entry.name} is not in the backup: ${entry.error}`;
    if (entry.kind === 'shipped' || digestOfName(entry.name) !== undefined) return [];
    return `a service uses image ${entry.name} without a digest, so nodes cannot fetch it from each other: run "shoal backup restore ${backupName(clusterId, backup.atMs)} --images-only" on each node that needs it`;
  });
  if (!isOwn) warnings.unshift(`${fallback} is used instead: newer images can be missing`);
  const bytes = distinctBlobs(all).reduce((sum, { size }) => sum + size, 0);
  return { clusterId, entries: storedEntries(all), bytes, warnings };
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
  const result: RestoredImages = { loaded: [], present: [], failures: [] };
  for (const entry of entries) {
    try {
      if (entry.kind === 'image') await restoreImage(engine, entry, read);
      const isNew =
        entry.kind === 'image' ? absent.includes(entry) : await restoreFiles(engine, entry, read);
      (isNew ? result.loaded : result.present).push(entryTitle(entry));
    } catch (error) {
      result.failures.push(`${entryTitle(entry)}: ${messageOf(error)}`);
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
    if (error instanceof EngineError && error.status === 404) return false;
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
