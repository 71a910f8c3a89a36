import { createHash, randomUUID } from 'node:crypto';
import { createReadStream, statSync } from 'node:fs';
import { mkdir, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { ShoalError } from '../../../../shared/errors.ts';
import { syncDirectory } from '../../../../shared/io/disk-sync.ts';
import { writeStreamToFile } from '../../../../shared/io/write-stream.ts';
import { namesIn } from '../../process/io/processes.ts';
import type { FreeSpace } from '../free-space.ts';

const DIGEST = /^[0-9a-f]{64}$/;

type Chunks = AsyncIterable<Uint8Array | string>;

/** Describes the files of a store. */
export type FileKind = Readonly<{
  /** The name of such a file in error messages. */
  noun: string;
  /** Follows the digest in the file's name. */
  extension: string;
  maxBytes: number;
  /** Whether only the owner can read the files. */
  isPrivate: boolean;
}>;

/** Stores files in a directory, each under its SHA-256. A file gets that name only when it is complete and verified. */
export class DigestStore {
  readonly directory: string;
  readonly #kind: FileKind;
  readonly #space: Pick<FreeSpace, 'checked'>;
  readonly #writing = new Set<string>();

  constructor(directory: string, kind: FileKind, space: Pick<FreeSpace, 'checked'>) {
    this.#space = space;
    this.directory = directory;
    this.#kind = kind;
  }

  /** Throws ShoalError `invalid-argument` if the digest is malformed. */
  pathOf(digest: string): string {
    if (!DIGEST.test(digest)) throw new ShoalError('invalid-argument', 'invalid SHA-256 digest');
    return join(this.directory, digest + this.#kind.extension);
  }

  /** Returns the directory's entries, including those of interrupted writes, but not those of the writes in progress. */
  names(): string[] {
    return namesIn(this.directory).filter((name) => !this.#writing.has(name));
  }

  has(digest: string): boolean {
    return DIGEST.test(digest) && sizeOf(this.pathOf(digest)) > 0;
  }

  /** Throws ShoalError `not-found` if the file is not stored. */
  read(digest: string): AsyncIterable<Uint8Array> {
    if (!this.has(digest)) throw new ShoalError('not-found', `no such ${this.#kind.noun}`);
    return createReadStream(this.pathOf(digest));
  }

  /**
   * Stores a file durably. Throws ShoalError `invalid-argument` if it is too large or has another digest, and
   * `resource-exhausted` if the disk is nearly full. A failed call leaves no file.
   */
  async write(digest: string, chunks: Chunks): Promise<void> {
    const path = this.pathOf(digest);
    const { isPrivate, noun } = this.#kind;
    const name = `partial-${randomUUID()}`;
    const partial = join(this.directory, name);
    this.#writing.add(name);
    try {
      await mkdir(this.directory, { recursive: true, mode: isPrivate ? 0o700 : 0o777 });
      const options = { mode: isPrivate ? 0o600 : 0o666, flush: true };
      const data = this.#space.checked(
        this.directory,
        `the ${noun}`,
        verified(this.#kind, digest, chunks),
      );
      await writeStreamToFile(partial, data, options);
      await rename(partial, path);
      await Promise.all([this.directory, dirname(this.directory)].map((it) => syncDirectory(it)));
    } finally {
      await this.remove(name).finally(() => this.#writing.delete(name));
    }
  }

  /** Removes an entry that `names` has returned. */
  remove(name: string): Promise<void> {
    return rm(join(this.directory, name), { recursive: true, force: true });
  }

  /** Returns the size of the stored files, without the writes in progress. */
  storedBytes(): number {
    return this.names().reduce((sum, name) => sum + sizeOf(join(this.directory, name)), 0);
  }
}

/** Passes the chunks through, and throws ShoalError `invalid-argument` if they are too large or have another digest. */
export async function* verified(
  { noun, maxBytes }: FileKind,
  digest: string,
  chunks: Chunks,
): AsyncGenerator<Uint8Array> {
  const hash = createHash('sha256');
  let sizeBytes = 0;
  for await (const chunk of chunks) {
    const part = typeof chunk === 'string' ? Buffer.from(chunk) : chunk;
    sizeBytes += part.length;
    if (sizeBytes > maxBytes) {
      const limitMib = Math.floor(maxBytes / 2 ** 20);
      throw new ShoalError(
        'invalid-argument',
        `the ${noun} is too large: the limit is ${limitMib} MiB`,
      );
    }
    hash.update(part);
    yield part;
  }
  if (hash.digest('hex') !== digest)
    throw new ShoalError('invalid-argument', `the ${noun} has the wrong digest`);
}

function sizeOf(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0;
}
