import { BackupFileError } from '../../../../../shared/backups/format.ts';
import type { ListEntry } from '../../../../../shared/backups/image-list.ts';
import { blobsOf, lastImageList, NO_BLOBS } from '../../../../../shared/backups/image-names.ts';
import { openImageList, sealImageList } from '../../../../../shared/backups/io/sealed-images.ts';
import { messageOf } from '../../../../../shared/errors.ts';
import type { Log } from '../../../../../shared/log.ts';
import type { ReadView } from '../../../../store/types.ts';
import type { BackUpImages, ImageResult, ImageRun, NodeImages } from '../types.ts';
import { BlobWriter, type KnownBlobs } from './blob-writer.ts';
import { ImageCollector } from './image-collector.ts';
import { pruneImages } from './image-retention.ts';

export type ImageBackupDeps = Readonly<{ store: ReadView; nodes: NodeImages; log: Log }>;

/** The image list of a run. `name` is undefined if the run needs none. */
type Listed = Readonly<{ name: string | undefined; entries: readonly ListEntry[] }>;

const MAX_ERRORS = 20;
const MAX_ERROR = 500;

/** Returns the function that adds images and shipped files to each backup. */
export function imageBackups(deps: ImageBackupDeps): BackUpImages {
  let unlisted: KnownBlobs & Readonly<{ target: string }> = {
    target: '',
    period: '',
    names: new Set(),
  };
  const knownBlobs = async (run: ImageRun, signal: AbortSignal): Promise<KnownBlobs> => {
    const { files, clusterId, schedule, atMs } = run;
    if (!('error' in run.series)) {
      const stored = await files.list(blobsOf(clusterId), signal);
      return { period: '', names: new Set(stored.map(({ name }) => name)) };
    }
    // Without a listing, nothing shows that a lifecycle rule has removed a blob. Each day therefore has its own blobs.
    const period = new Date(atMs).toISOString().slice(0, 10);
    const target = `${schedule.endpoint} ${schedule.target}`;
    if (unlisted.period !== period || unlisted.target !== target)
      unlisted = { target, period, names: new Set() };
    return unlisted;
  };
  return async (run, signal) => {
    try {
      const listed = await storeImages(deps, run, () => knownBlobs(run, signal), signal);
      return resultOf(deps, run, listed, signal);
    } catch (error) {
      signal.throwIfAborted();
      const entries = [{ kind: 'missing', name: 'images', error: messageOf(error) } as const];
      return resultOf(deps, run, { name: undefined, entries }, signal);
    }
  };
}

async function storeImages(
  deps: ImageBackupDeps,
  run: ImageRun,
  knownBlobs: () => Promise<KnownBlobs>,
  signal: AbortSignal,
): Promise<Listed> {
  const { files, passphrase, needs, atMs } = run;
  const last = lastImageList(namesOf(run), run);
  const isEmpty = last === undefined || last.blobSet === NO_BLOBS;
  if (isEmpty && needs.images.length + needs.files.length === 0)
    return { name: undefined, entries: [] };
  const readLast = async () =>
    last ? await openImageList(last, await files.read(last.name, signal), passphrase) : [];
  if (last?.atMs === atMs) return { name: last.name, entries: await readLast() };
  const previous = await readLast().catch((error: unknown) => {
    // After a change of the passphrase, all content is read from the nodes again.
    const level = error instanceof BackupFileError ? 'info' : 'warn';
    deps.log[level]('cannot read the previous image list', { error: messageOf(error) });
    return [];
  });
  const blobs = new BlobWriter(run, await knownBlobs());
  const entries = await new ImageCollector({ ...deps, blobs, previous, signal }).collect(needs);
  // An empty list is needed only to keep a restore from using the previous one.
  if (isEmpty && entries.length === 0) return { name: undefined, entries };
  const { name, file } = sealImageList(run, entries, passphrase);
  await files.put(name, file, signal);
  return { name, entries };
}

function resultOf(
  { log }: ImageBackupDeps,
  run: ImageRun,
  { name, entries }: Listed,
  signal: AbortSignal,
): ImageResult {
  const errors = entries.flatMap((entry) =>
    entry.kind === 'missing' ? `${entry.name}: ${entry.error}`.slice(0, MAX_ERROR) : [],
  );
  for (const error of errors) log.warn('failed to back up images', { error });
  const failed = errors.length;
  const status = { stored: entries.length - failed, failed, errors: errors.slice(0, MAX_ERRORS) };
  const prune = async () => {
    const { keepCount, keepForMs } = run.schedule;
    const hasLists = name !== undefined || lastImageList(namesOf(run), run) !== undefined;
    // After a failure, an earlier list can have the only copy of an image.
    if (failed > 0 || !hasLists || (keepCount === 0 && keepForMs === 0)) return;
    await pruneImages(run, name, signal).catch((error: unknown) => {
      throw new Error(
        `the backup was created, but unused image layers cannot be removed: ${messageOf(error)}`,
      );
    });
  };
  return { status: entries.length > 0 ? status : undefined, prune };
}

function namesOf({ series }: ImageRun): string[] {
  return series.files.map(({ name }) => name);
}
