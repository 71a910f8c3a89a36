import { randomUUID } from 'node:crypto';
import { posix } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { extract } from 'tar-stream';
import { ShoalError } from '../../../shared/errors.ts';
import { type Compression, compressionOf, peek } from '../../../shared/io/compression.ts';
import type { Blob, ContentStore } from './content.ts';
import { decompressed, unreadableArchive } from './decompress.ts';

/** Maximum number of files in an archive. Old Docker versions write four files per layer. */
const MAX_FILES = 65_536;
const MAX_LINKS = 8;
/** Maximum total length of the names and link targets, which stay in memory until the archive has been read. */
const MAX_PATHS_MIB = 16;

/** A file from an archive, stored as a blob. */
export type ArchivedFile = Blob & Readonly<{ compression: Compression }>;

/** The content store methods needed to load an archive. */
export type BlobStore = Pick<ContentStore, 'write' | 'writeBytes' | 'document' | 'label' | 'read'>;

/**
 * Reads a tar archive, which may be compressed, in one pass and stores every regular file as a blob under `lease`. All
 * files are stored because the manifest that identifies them can come last. Unused blobs are released with the lease.
 * At most one chunk is held in memory.
 */
export async function storeArchive(
  tar: AsyncIterable<Uint8Array>,
  content: BlobStore,
  lease: string,
  signal: AbortSignal,
): Promise<ArchivedFiles> {
  const files = new Map<string, ArchivedFile>();
  const links = new Map<string, string>();
  let pathBytes = 0;
  const run = randomUUID();
  const entries = extract();
  const failed = pipeline(decompressed(tar), entries, { signal }).then(
    () => undefined,
    (error: unknown) => error,
  );
  try {
    for await (const entry of entries) {
      const { type, linkname } = entry.header;
      pathBytes += Buffer.byteLength(entry.header.name) + Buffer.byteLength(linkname ?? '');
      if (pathBytes > MAX_PATHS_MIB * 2 ** 20) {
        const message = `the archive has more than ${MAX_PATHS_MIB} MiB of names and link targets`;
        throw new ShoalError('invalid-argument', message);
      }
      const name = clean(entry.header.name);
      if (files.size + links.size > MAX_FILES) {
        throw new ShoalError('invalid-argument', `the archive has more than ${MAX_FILES} files`);
      }
      if (type === 'symlink' && linkname) {
        links.set(name, clean(posix.join(posix.dirname(name), linkname)));
      } else if (type === 'link' && linkname) links.set(name, clean(linkname));
      else if (type === 'file' || type === 'contiguous-file') {
        files.set(
          name,
          await storeFile(entry as AsyncIterable<Uint8Array>, content, {
            lease,
            ref: `${run}-${files.size}`,
          }),
        );
        continue;
      }
      entry.resume();
    }
  } catch (error) {
    if (signal.aborted) throw signal.reason;
    if (error instanceof ShoalError) throw error;
    throw unreadableArchive((await failed) ?? error);
  }
  const error = await failed;
  if (error !== undefined) throw signal.aborted ? signal.reason : unreadableArchive(error);
  return new ArchivedFiles(files, links);
}

/** Looks up the files of an archive by path, following links. */
export class ArchivedFiles {
  readonly #files: ReadonlyMap<string, ArchivedFile>;
  readonly #links: ReadonlyMap<string, string>;
  #byDigest: Map<string, ArchivedFile> | undefined;

  constructor(files: ReadonlyMap<string, ArchivedFile>, links: ReadonlyMap<string, string>) {
    this.#files = files;
    this.#links = links;
  }

  get all(): readonly ArchivedFile[] {
    return [...this.#files.values()];
  }

  get(path: string): ArchivedFile | undefined {
    let name = clean(path);
    for (let hops = 0; hops < MAX_LINKS; hops += 1) {
      const file = this.#files.get(name);
      if (file !== undefined) return file;
      name = this.#links.get(name) ?? name;
    }
    return undefined;
  }

  /** Returns a file, or throws `invalid-argument` if it is missing. */
  need(path: string): ArchivedFile {
    const file = this.get(path);
    if (file === undefined) {
      throw new ShoalError(
        'invalid-argument',
        `the archive's manifest references ${path}, which is missing from the archive`,
      );
    }
    return file;
  }

  /** Looks up a file by the digest of its content. */
  withDigest(digest: string): ArchivedFile | undefined {
    this.#byDigest ??= new Map(this.#files.values().map((file) => [file.digest, file]));
    return this.#byDigest.get(digest);
  }
}

/** Stores a stream as a blob and detects its compression. */
export async function storeFile(
  entry: AsyncIterable<Uint8Array>,
  content: BlobStore,
  { lease, ref }: { lease: string; ref: string },
): Promise<ArchivedFile> {
  const { head, rest } = await peek(entry);
  const blob = await content.write({ ref, lease }, async () => ({ from: 0, data: rest }));
  return { ...blob, compression: compressionOf(head) };
}

function clean(path: string): string {
  return posix.normalize(path).replace(/^(\.?\/)+/, '');
}
