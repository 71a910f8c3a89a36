import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import type { VolumeOverviewJson } from '../../../shared/docker/api/volume-overview.ts';
import { VOLUME_BACKUP_LABEL } from '../../../shared/labels/names.ts';
import { printable } from '../../../shared/text/text.ts';
import { unframedArchive } from '../../../shared/volumes/backup-stream.ts';
import { volumeTexts } from '../../../shared/volumes/row-text.ts';
import { type Engine, isNotFound } from '../../engine/io/engine.ts';
import { createFileAtomically } from '../../files/io/atomic-file.ts';
import { inputStream } from '../../files/io/input-file.ts';
import { keepingSpaceAt } from '../../files/io/keeping-space.ts';
import { clearProgress, warn } from '../../output/io/output.ts';
import type { VolumeStateJson } from '../volume-move.ts';

type Progress = (bytes: number) => void;

/** The fastest gzip level. It already halves the size of typical compressible data. */
const GZIP_LEVEL = 1;
export const TAR = 'application/x-tar';

export const volumePath = (volume: string) => `/volumes/${encodeURIComponent(volume)}/archive`;

export const pathAt = ({ ID }: Readonly<{ ID: string }>, volume: string) =>
  `/nodes/${ID}/volumes/${encodeURIComponent(volume)}`;

/**
 * Reports whether an upload into the empty volume at `path` has succeeded. Its files appear all at once. Files that a
 * container may have written do not count.
 */
export async function hasUploadedFiles(engine: Engine, path: string): Promise<boolean> {
  const { Empty, Users } = await engine.get<VolumeStateJson>(`${path}/state`);
  return !Empty && Users.length === 0;
}

/**
 * Writes the contents of a volume to an archive, which is compressed unless `path` ends in `.tar`. Returns the
 * uncompressed size in bytes. Without `choice`, the containers are paused unless the volume's label requests a live copy.
 */
export async function backupVolume(
  engine: Engine,
  volume: string,
  path: string,
  choice: boolean | undefined,
  progress: Progress,
): Promise<number> {
  const { Labels } = await inspectCurrent(engine, volume);
  const pause = choice ?? Labels?.[VOLUME_BACKUP_LABEL] !== 'live';
  return await createFileAtomically(path, async (file) => {
    const answer = await engine.stream(`${volumePath(volume)}?framed=1${pause ? '&pause=1' : ''}`);
    const users = String(answer.headers['x-shoal-volume-users'] ?? '');
    if (users !== '' && !pause) {
      warn(
        `the backup may be inconsistent, because ${users} can write to volume ${volume}: use --pause`,
      );
    }
    const counted = countBytes(unframedArchive(answer, showWarning), progress);
    const write = async (source: AsyncIterable<Uint8Array>) => {
      for await (const chunk of keepingSpaceAt(path, source)) await file.writeFile(chunk);
    };
    if (path.endsWith('.tar')) await write(counted);
    else await pipeline(counted, createGzip({ level: GZIP_LEVEL }), write);
    return counted.bytes();
  });
}

type Inspected = Readonly<{
  Labels?: Readonly<Record<string, string>> | null;
  Status?: Readonly<{ MovedTo?: string; OriginalName?: string }>;
}>;

/** Throws for an outdated copy. After a drain, a script on the old node would otherwise keep backing up the old data without an error. */
async function inspectCurrent(engine: Engine, volume: string): Promise<Inspected> {
  const found = await engine
    .get<Inspected>(`/volumes/${encodeURIComponent(volume)}`)
    .catch(async (error: unknown) => {
      const isMissing = isNotFound(error);
      throw (isMissing && (await elsewhere(engine, volume))) || error;
    });
  const { Status } = found;
  if (Status?.MovedTo === undefined || Status.OriginalName !== undefined) return found;
  throw new Error(
    `volume ${volume} on this node is outdated, because its data moved to node ${Status.MovedTo}: back it up on the node that "shoal volume ls" lists as current`,
  );
}

/**
 * Returns an error that names the other nodes that have the volume. If the list fails, returns
 * undefined, so that the caller reports the daemon's own error.
 */
async function elsewhere(engine: Engine, volume: string): Promise<Error | undefined> {
  const all = await engine.get<VolumeOverviewJson>('/cluster/volumes').catch(() => undefined);
  const rows = all?.Volumes.filter(({ Name }) => Name === volume) ?? [];
  if (rows.length === 0) return undefined;
  const nodes = printable(rows.map((row) => volumeTexts(row).nodes).join(', '));
  return new Error(
    `volume ${volume} is not on this node, but on ${nodes}: select that node with "--host ssh://USER@ADDRESS"`,
  );
}

/** Creates a volume from an archive that `backupVolume` wrote. */
export async function restoreVolume(
  engine: Engine,
  volume: string,
  path: string,
  progress: Progress,
): Promise<void> {
  await sendArchive(engine, volumePath(volume), countBytes(await inputStream(path), progress));
}

/** Uploads an archive, and prints the daemon's warnings. The routes for images and shipped files return none, or no body. */
export async function sendArchive(
  engine: Engine,
  path: string,
  archive: AsyncIterable<Uint8Array>,
): Promise<void> {
  const response = (await engine.send(path, archive, TAR)) || '{}';
  const { Warnings = [] } = JSON.parse(response) as { Warnings?: readonly string[] };
  for (const warning of Warnings) showWarning(warning);
}

function showWarning(warning: string): void {
  clearProgress();
  warn(printable(warning));
}

export function countBytes(source: AsyncIterable<Uint8Array>, progress: Progress) {
  let total = 0;
  return {
    bytes: () => total,
    async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
      for await (const chunk of source) {
        total += chunk.length;
        progress(total);
        yield chunk;
      }
    },
  };
}
