import { once } from 'node:events';
import { addAbortSignal, PassThrough, type Readable } from 'node:stream';
import type { VolumeJson } from '../../../shared/docker/api/engine.ts';
import { MIGRATE_HELPER_LABEL } from '../../../shared/labels/names.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { transfer } from '../../follow/io/transfer.ts';
import { countBytes, hasUploadedFiles, TAR, volumePath } from '../../volume/io/volume-file.ts';
import { type ArchiveIndex, changedPaths, indexArchive } from './archive-index.ts';
import { SLEEP } from './helper-image.ts';
import { MismatchError } from './verify.ts';

/** The only top-level directory in a volume's archive. */
const DATA_DIRECTORY = '/data';

/**
 * Copies the files of a Docker volume into an empty Shoal volume. The copy is then read back and compared with what
 * Docker sent. If it cannot be verified, it is removed, so that a later run does not use it.
 */
export async function copyVolume(
  from: Engine,
  engine: Engine,
  image: string,
  name: string,
  progress: (bytes: number) => void,
  signal: AbortSignal,
): Promise<number> {
  return await withArchive(from, image, name, signal, async (read) => {
    const path = `/volumes/${encodeURIComponent(name)}`;
    const subject = `the copy of volume ${name}`;
    let sent: ArchiveIndex | undefined;
    let bytes = 0;
    const count = (total: number) => {
      bytes = total;
      progress(total);
    };
    const send = async () => {
      const tar = await read();
      const indexed = new PassThrough();
      [sent] = await Promise.all([
        indexArchive(indexed),
        engine.send(volumePath(name), countBytes(copyingTo(indexed, tar), count), TAR),
      ]).finally(() => {
        tar.destroy();
        indexed.destroy();
      });
    };
    await transfer({ subject, send, hasArrived: () => hasUploadedFiles(engine, path), signal });
    try {
      // An attempt without a response has left no index.
      const original = sent ?? (await indexArchive(await read()));
      const verify = async () => {
        const copy = addAbortSignal(signal, await engine.stream(volumePath(name)));
        const changed = changedPaths(original, await indexArchive(copy));
        if (changed.length > 0) throw new MismatchError(changed);
      };
      await transfer({ subject, send: verify, signal });
    } catch (error) {
      await engine.remove(path);
      throw error;
    }
    return bytes;
  });
}

/**
 * Throws if a Docker volume was modified after `copiedAt` and differs from its copy. The copy is kept, because it can
 * have data that was written in Shoal.
 */
export async function checkCopy(
  from: Engine,
  engine: Engine,
  image: string,
  name: string,
  copiedAt: string,
  signal: AbortSignal,
): Promise<void> {
  let modifiedAtMs = 0;
  const original = await withArchive(from, image, name, signal, async (read) =>
    indexArchive(await read(), (timeMs) => {
      modifiedAtMs = Math.max(modifiedAtMs, timeMs);
    }),
  );
  // An archive has times in whole seconds.
  if (modifiedAtMs + 1_000 <= Date.parse(copiedAt)) return;
  const compare = async () => {
    const copy = addAbortSignal(signal, await engine.stream(volumePath(name)));
    if (changedPaths(original, await indexArchive(copy)).length === 0) return;
    throw new Error(
      `changed in Docker since it was copied: to copy it again, save any data that you need from Shoal's copy, and run "shoal volume rm ${name}" on this host`,
    );
  };
  await transfer({ subject: `the copy of volume ${name}`, send: compare, signal });
}

/**
 * Throws if replacing a Shoal volume could delete data that was written in Shoal. Copied files keep their modification
 * times, so they are older than the volume.
 */
export async function checkReplaceable(
  engine: Engine,
  name: string,
  signal: AbortSignal,
): Promise<void> {
  const { CreatedAt = '' } = await engine.get<VolumeJson>(`/volumes/${encodeURIComponent(name)}`);
  const check = async () => {
    let modifiedAtMs = 0;
    const copy = addAbortSignal(signal, await engine.stream(volumePath(name)));
    const index = await indexArchive(copy, (timeMs) => {
      modifiedAtMs = Math.max(modifiedAtMs, timeMs);
    });
    // The archive of an empty volume has only its directory.
    if (index.size === 1 || modifiedAtMs <= Date.parse(CreatedAt)) return;
    throw new Error(
      `cannot replace the copy in Shoal, because it has files that were modified after it was created: save any data that you need with "shoal backup create volume ${name} FILE", and run "shoal volume rm ${name}" on this host`,
    );
  };
  await transfer({ subject: `the copy of volume ${name}`, send: check, signal });
}

/**
 * Calls `work` with a function that reads a Docker volume as a tar archive. Docker has no archive API for volumes, so
 * the volume is mounted in a container that is never started and is read through that container's archive API.
 */
async function withArchive<T>(
  from: Engine,
  image: string,
  name: string,
  signal: AbortSignal,
  work: (read: () => Promise<Readable>) => Promise<T>,
): Promise<T> {
  const { Id } = await from.post<{ Id: string }>('/containers/create', {
    Image: image,
    Cmd: [SLEEP, '0'],
    Labels: { [MIGRATE_HELPER_LABEL]: 'volume' },
    HostConfig: {
      NetworkMode: 'none',
      Mounts: [
        {
          Type: 'volume',
          Source: name,
          Target: DATA_DIRECTORY,
          ReadOnly: true,
          VolumeOptions: { NoCopy: true },
        },
      ],
    },
  });
  try {
    const read = async () =>
      addAbortSignal(signal, await from.stream(`/containers/${Id}/archive?path=${DATA_DIRECTORY}`));
    return await work(read);
  } finally {
    await from.remove(`/containers/${Id}?force=1`);
  }
}

/** Yields the chunks of `source`, and writes each to `copy` as well, at the pace of the slower reader. */
async function* copyingTo(copy: PassThrough, source: AsyncIterable<Uint8Array>) {
  for await (const chunk of source) {
    if (!copy.write(chunk)) await once(copy, 'drain');
    yield chunk;
  }
  copy.end();
}
