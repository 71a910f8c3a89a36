import { createHash, randomUUID } from 'node:crypto';
import { createReadStream, createWriteStream, statSync } from 'node:fs';
import { mkdir, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { ShoalError } from '../../../../shared/errors.ts';
import { syncDirectory } from '../../../../shared/io/disk-sync.ts';
import { MAX_BLOB_BYTES } from '../../../../shared/shipped/io/package.ts';
import { namesIn } from '../../../host/process/io/processes.ts';
import type { Blobs } from '../types.ts';

/** Maximum total size, so that operators cannot fill the disk that also holds the Raft log. */
const MAX_STORE_BYTES = 4 * 2 ** 30;
const DIGEST = /^[0-9a-f]{64}$/;

/** Stores the encrypted archives of large shipped files on a manager node, each in a file named after its SHA-256. */
export class BlobStore implements Blobs {
  readonly #directory: string;
  readonly #writing = new Set<string>();

  /** Takes exclusive ownership of `directory`. */
  constructor(directory: string) {
    this.#directory = directory;
  }

  names(): string[] {
    return namesIn(this.#directory).filter((name) => !this.#writing.has(name));
  }

  has(digest: string): boolean {
    return DIGEST.test(digest) && this.#sizeOf(digest) > 0;
  }

  read(digest: string): AsyncIterable<Uint8Array> {
    if (!this.has(digest)) throw new ShoalError('not-found', 'no such archive of shipped files');
    return createReadStream(join(this.#directory, digest));
  }

  async write(digest: string, chunks: AsyncIterable<Uint8Array | string>): Promise<void> {
    const storedBytes = this.names().reduce((sum, name) => sum + this.#sizeOf(name), 0);
    if (storedBytes + (this.#writing.size + 1) * MAX_BLOB_BYTES > MAX_STORE_BYTES) {
      throw new ShoalError(
        'resource-exhausted',
        `a manager stores at most ${MAX_STORE_BYTES / 2 ** 30} GiB of shipped files: remove unused stacks, or put the files in an image`,
      );
    }
    const name = `partial-${randomUUID()}`;
    const partial = join(this.#directory, name);
    this.#writing.add(name);
    try {
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      const file = createWriteStream(partial, { mode: 0o600, flush: true });
      await pipeline(verified(digest, chunks), file);
      await rename(partial, join(this.#directory, digest));
      await Promise.all([this.#directory, dirname(this.#directory)].map((it) => syncDirectory(it)));
    } finally {
      await this.remove(name);
      this.#writing.delete(name);
    }
  }

  remove(name: string): Promise<void> {
    return rm(join(this.#directory, name), { force: true });
  }

  #sizeOf(name: string): number {
    return statSync(join(this.#directory, name), { throwIfNoEntry: false })?.size ?? 0;
  }
}

/** Passes the chunks through, and throws ShoalError `invalid-argument` unless they are the blob with the digest. */
export async function* verified(
  digest: string,
  chunks: AsyncIterable<Uint8Array | string>,
): AsyncGenerator<Uint8Array> {
  const hash = createHash('sha256');
  let sizeBytes = 0;
  for await (const chunk of chunks) {
    const part = typeof chunk === 'string' ? Buffer.from(chunk) : chunk;
    sizeBytes += part.length;
    if (sizeBytes > MAX_BLOB_BYTES)
      throw new ShoalError('invalid-argument', 'the archive of shipped files is too large');
    hash.update(part);
    yield part;
  }
  if (hash.digest('hex') !== digest)
    throw new ShoalError('invalid-argument', 'the archive of shipped files has the wrong digest');
}
