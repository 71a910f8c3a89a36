import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzippedArchive } from '../../../shared/backups/io/archive-compression.ts';
import { openStoredVolume } from '../../../shared/backups/io/volume-backup.ts';
import type { VolumeJson } from '../../../shared/docker/api/engine.ts';
import { writeStreamToFile } from '../../../shared/io/write-stream.ts';
import { type LayoutChange, layoutChange } from '../../../shared/model/volume/derived-volumes.ts';
import { readLocations } from '../../../shared/project/resolve/volume-locations.ts';
import { type Engine, EngineError, isNotFound } from '../../engine/io/engine.ts';
import { createFileAtomically } from '../../files/io/atomic-file.ts';
import { recordCopy } from '../../volume/io/locations.ts';
import { countBytes, sendArchive, volumePath } from '../../volume/io/volume-file.ts';
import type { BackupSource } from './backup-source.ts';

export type VolumeDestination =
  | Readonly<{ file: string }>
  /** `mustExist` is set if the name was that of a cluster volume, which a new local volume must not replace. */
  | Readonly<{
      volume: string;
      node: string | undefined;
      mustExist: boolean;
      /** Set if the managers' record of the volume already names the node. */
      keepsRecords?: boolean;
      /** The volume whose content this temporary one is going to replace. */
      replaces?: string;
    }>;

/** Restores the backup of a volume, and returns a message for the user. */
export async function restoreVolumeBackup(
  engine: Engine,
  from: Readonly<{ source: BackupSource; name: string; volume: string; passphrase: string }>,
  to: VolumeDestination,
  progress: (bytes: number) => void,
): Promise<string> {
  const chunks = (await from.source.read(from.name))[Symbol.asyncIterator]();
  try {
    const holdsTar = from.source.holdsTar === true;
    const { header, labels, archive } = await openStoredVolume(chunks, { ...from, holdsTar });
    const counted = countBytes(archive, progress);
    const kind =
      header.volume?.consistency === 'live'
        ? 'a live copy, which can be inconsistent'
        : 'a point-in-time copy';
    const origin = `as of ${header.createdAt} (${kind})`;
    if ('file' in to) {
      await createFileAtomically(to.file, async (file) => {
        for await (const chunk of gzippedArchive(counted)) await file.writeFile(chunk);
      });
      return `wrote volume ${from.volume} ${origin} to ${to.file}`;
    }
    const path = await archivePath(engine, to, labels, await layoutFor(engine, from.volume, to));
    await upload(engine, path, counted);
    if (!path.startsWith('/cluster/') && !to.keepsRecords)
      await recordCopy(engine, to.volume, to.node);
    return `restored volume ${to.volume} ${origin}`;
  } finally {
    await chunks.return?.();
  }
}

/** Reports a damaged backup as such, and not as the broken connection that it causes. */
export async function upload(
  engine: Engine,
  path: string,
  archive: AsyncIterable<Uint8Array>,
): Promise<void> {
  let failure: unknown;
  async function* body(): AsyncGenerator<Uint8Array> {
    try {
      yield* archive;
    } catch (error) {
      failure = error;
      throw error;
    }
  }
  await sendArchive(engine, path, body()).catch((error: unknown) => {
    throw failure instanceof Error && failure.name !== 'AbortError' ? failure : error;
  });
}

/** Returns how the files move so that services find them. A volume that no service has used gets the backup as it is. */
async function layoutFor(
  engine: Engine,
  from: string,
  { volume, replaces }: Exclude<VolumeDestination, { file: string }>,
): Promise<LayoutChange | undefined> {
  const layout = layoutChange(from, replaces ?? volume);
  if (layout === undefined) return undefined;
  const isOfService = async () => {
    // A worker, or a host that is in no cluster, has no records.
    const records = await readLocations(engine, { volume }).catch((error: unknown) => {
      if (error instanceof EngineError && error.status === 503) return [];
      throw error;
    });
    return records.length > 0;
  };
  return replaces !== undefined || (await isOfService()) ? layout : undefined;
}

async function archivePath(
  engine: Engine,
  { volume, node, mustExist }: Exclude<VolumeDestination, { file: string }>,
  labels: Readonly<Record<string, string>>,
  layout: LayoutChange | undefined,
): Promise<string> {
  const query = new URLSearchParams(
    Object.entries(labels).map(([key, value]): [string, string] => ['label', `${key}=${value}`]),
  );
  if (layout !== undefined) query.set('layout', layout);
  if (node !== undefined) return `/nodes/${encodeURIComponent(node)}${volumePath(volume)}?${query}`;
  const found = await engine
    .get<VolumeJson>(`/volumes/${encodeURIComponent(volume)}`)
    .catch((error: unknown) => {
      if (!isNotFound(error)) throw error;
    });
  if (found?.ClusterVolume !== undefined) return `/cluster${volumePath(volume)}`;
  if (mustExist) {
    throw new Error(
      `${volume} was a cluster volume: create it first, or name a local volume with --volume`,
    );
  }
  return `${volumePath(volume)}?${query}`;
}

/** Calls `use` with a temporary copy of a backup, which stays encrypted. */
export async function withDownload<T>(
  source: BackupSource,
  name: string,
  use: (file: string) => Promise<T>,
): Promise<T> {
  const directory = await mkdtemp(join(tmpdir(), 'shoal-restore-'));
  try {
    const file = join(directory, 'backup');
    await writeStreamToFile(file, await source.read(name));
    return await use(file);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}
