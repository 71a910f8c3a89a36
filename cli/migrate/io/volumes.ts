import { once } from 'node:events';
import { addAbortSignal, PassThrough, type Readable } from 'node:stream';
import type { VolumeJson } from '../../../shared/docker/api/engine.ts';
import { MIGRATE_HELPER_LABEL, MIGRATE_VERIFIED_LABEL } from '../../../shared/labels/names.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { repeat } from '../../follow/io/repeat.ts';
import { transfer } from '../../follow/io/transfer.ts';
import { countBytes, hasUploadedFiles, TAR, volumePath } from '../../volume/io/volume-file.ts';
import { type Verification, verificationOf } from '../labels.ts';
import { type ArchiveIndex, changedPaths, digestOf, indexArchive } from './archive-index.ts';
import { SLEEP } from './helper-image.ts';
import { MismatchError } from './verify.ts';

/** The only top-level directory in a volume's archive. */
const DATA_DIRECTORY = '/data';

/** The two engines, Docker's hostname, and the helper image in Docker. */
export type VolumeHosts = Readonly<{
  from: Engine;
  engine: Engine;
  hostname: string;
  image: string;
}>;

/**
 * Copies the files of a Docker volume into an empty Shoal volume. The copy is then read back and compared with what
 * Docker sent. If it cannot be verified, it is removed, so that a later run does not use it.
 */
export async function copyVolume(
  { from, engine, hostname, image }: VolumeHosts,
  name: string,
  progress: (bytes: number) => void,
  signal: AbortSignal,
): Promise<number> {
  const atMs = Date.now();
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
      const original = sent ?? (await readIndex(name, read, signal));
      const changed = changedPaths(original, await indexOfCopy(engine, name, signal));
      if (changed.length > 0) throw new MismatchError(changed);
      await recordVerification(engine, name, { host: hostname, digest: digestOf(original), atMs });
    } catch (error) {
      await engine.remove(path);
      throw error;
    }
    return bytes;
  });
}

/**
 * Throws if a Docker volume has changed since it was copied, and differs from its copy. The copy is kept, because it can
 * have data that was written in Shoal.
 */
export async function checkCopy(
  { from, engine, hostname, image }: VolumeHosts,
  name: string,
  signal: AbortSignal,
): Promise<void> {
  const atMs = Date.now();
  const digest = digestOf(
    await withArchive(from, image, name, signal, (read) => readIndex(name, read, signal)),
  );
  const isUnchanged =
    digest === (await copiedDigest(engine, name)) ||
    digest === digestOf(await indexOfCopy(engine, name, signal));
  if (!isUnchanged) {
    throw new Error(
      `changed in Docker since it was copied: to copy it again, save any data that you need from Shoal's copy, and run "shoal volume rm ${name}" on this host`,
    );
  }
  await recordVerification(engine, name, { host: hostname, digest, atMs });
}

/** Throws if replacing a Shoal volume could delete data that was written in Shoal. */
export async function checkReplaceable(
  engine: Engine,
  name: string,
  signal: AbortSignal,
): Promise<void> {
  const index = await indexOfCopy(engine, name, signal);
  const copied = await copiedDigest(engine, name);
  // The archive of an empty volume has only its directory.
  if (index.size === 1 || digestOf(index) === copied) return;
  const reason = copied === undefined ? 'may have been modified' : 'was modified';
  throw new Error(
    `cannot replace the copy in Shoal, because it ${reason} after it was copied: save any data that you need with "shoal backup create volume ${name} FILE", and run "shoal volume rm ${name}" on this host`,
  );
}

/** Returns the digest of the files that were copied into a Shoal volume, if it was recorded. */
async function copiedDigest(engine: Engine, name: string): Promise<string | undefined> {
  const { Labels } = await engine.get<VolumeJson>(`/volumes/${encodeURIComponent(name)}`);
  return verificationOf(Labels)?.digest;
}

async function recordVerification(
  engine: Engine,
  name: string,
  record: Verification,
): Promise<void> {
  const Labels = { [MIGRATE_VERIFIED_LABEL]: JSON.stringify(record) };
  await repeat(() => engine.post(`/volumes/${encodeURIComponent(name)}/labels`, { Labels }));
}

function indexOfCopy(engine: Engine, name: string, signal: AbortSignal): Promise<ArchiveIndex> {
  const read = async () => addAbortSignal(signal, await engine.stream(volumePath(name)));
  return readIndex(name, read, signal);
}

/** Indexes the archive of a volume, and starts again after an outage. */
async function readIndex(
  name: string,
  read: () => Promise<Readable>,
  signal: AbortSignal,
): Promise<ArchiveIndex> {
  let index: ArchiveIndex = new Map();
  const send = async () => {
    index = await indexArchive(await read());
  };
  await transfer({ subject: `the files of volume ${name}`, send, signal });
  return index;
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
  const body = {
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
  };
  // If a lost response leaves a second container, `removeHelpers` removes it.
  const { Id } = await repeat(() => from.post<{ Id: string }>('/containers/create', body));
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
