import { createHash, randomUUID } from 'node:crypto';
import { createReadStream, createWriteStream } from 'node:fs';
import { mkdir, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { ShoalError } from '../../../../shared/errors.ts';
import { syncDirectory } from '../../../../shared/io/disk-sync.ts';
import { ifNotFound } from '../../../../shared/io/if-not-found.ts';
import { namesIn } from '../../process/io/processes.ts';

const MAX_PACKAGE_BYTES = 2 ** 30;
const DIGEST = /^[0-9a-f]{64}$/;

/** Stores the Debian packages of a cluster upgrade, each in a file named after its SHA-256. */
export class PackageStore {
  readonly directory: string;

  constructor(directory: string) {
    this.directory = directory;
  }

  pathOf(digest: string): string {
    if (!DIGEST.test(digest)) throw new ShoalError('invalid-argument', 'invalid SHA-256 digest');
    return join(this.directory, `${digest}.deb`);
  }

  async has(digest: string): Promise<boolean> {
    return stat(this.pathOf(digest)).then(() => true, ifNotFound(false));
  }

  async read(digest: string): Promise<AsyncIterable<Uint8Array>> {
    if (!(await this.has(digest))) throw new ShoalError('not-found', 'no such package');
    return createReadStream(this.pathOf(digest));
  }

  /** Stores a package. Throws ShoalError `invalid-argument` if it is too large or has another digest. */
  async write(digest: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const path = this.pathOf(digest);
    const partial = join(this.directory, `partial-${randomUUID()}`);
    await mkdir(this.directory, { recursive: true });
    try {
      await pipeline(verified(digest, chunks), createWriteStream(partial, { flush: true }));
      await rename(partial, path);
      await syncDirectory(this.directory);
    } finally {
      await rm(partial, { force: true });
    }
  }

  /** Removes the packages and installer files that were last changed at or before the given time. */
  async removeUntil(atMs: number): Promise<void> {
    for (const name of namesIn(this.directory)) {
      const path = join(this.directory, name);
      const changedAtMs = await stat(path).then(({ mtimeMs }) => mtimeMs, ifNotFound(0));
      if (changedAtMs <= atMs) await rm(path, { recursive: true, force: true });
    }
  }
}

async function* verified(digest: string, chunks: AsyncIterable<Uint8Array>) {
  const hash = createHash('sha256');
  let sizeBytes = 0;
  for await (const chunk of chunks) {
    sizeBytes += chunk.length;
    if (sizeBytes > MAX_PACKAGE_BYTES)
      throw new ShoalError('invalid-argument', 'the package is larger than 1 GiB');
    hash.update(chunk);
    yield chunk;
  }
  if (hash.digest('hex') !== digest)
    throw new ShoalError('invalid-argument', 'the package has the wrong digest');
}
