import { formatBinarySize } from '../../../../shared/docker/size.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { MAX_BLOB_BYTES } from '../../../../shared/shipped/io/package.ts';
import type { FreeSpace } from '../../../host/disk/free-space.ts';
import { DigestStore, type FileKind } from '../../../host/disk/io/digest-store.ts';
import type { Blobs } from '../types.ts';

type Space = Pick<FreeSpace, 'checked' | 'limitBytes'>;
type Chunks = AsyncIterable<Uint8Array | string>;

export const BLOB: FileKind = {
  noun: 'archive of shipped files',
  extension: '',
  maxBytes: MAX_BLOB_BYTES,
  isPrivate: true,
};

/** Stores the encrypted archives of large shipped files on a manager node. */
export class BlobStore extends DigestStore implements Blobs {
  readonly #space: Space;
  /** The size of the blobs when a write last began or ended. */
  #storedBytes = 0;
  /** The bytes that the writes in progress have received. */
  #receivedBytes = 0;

  /** Takes exclusive ownership of `directory`. */
  constructor(directory: string, space: Space) {
    super(directory, BLOB, space);
    this.#space = space;
  }

  /** Also throws ShoalError `resource-exhausted` if the blobs would exceed their share of the disk. */
  override async write(digest: string, chunks: Chunks): Promise<void> {
    const maxBytes = this.#space.limitBytes('shipped-files', this.directory);
    // A blob that is sent again replaces itself.
    const isLimited = !this.has(digest);
    this.#storedBytes = this.storedBytes();
    let ownBytes = 0;
    const count = (bytes: number) => {
      ownBytes += bytes;
      this.#receivedBytes += bytes;
      if (this.#storedBytes + this.#receivedBytes > maxBytes) throw overLimit(maxBytes);
    };
    async function* counted(): Chunks {
      for await (const chunk of chunks) {
        if (isLimited) count(chunk.length);
        yield chunk;
      }
    }
    try {
      await super.write(digest, counted());
    } finally {
      this.#receivedBytes -= ownBytes;
      this.#storedBytes = this.storedBytes();
    }
  }
}

function overLimit(maxBytes: number): ShoalError {
  return new ShoalError(
    'resource-exhausted',
    `not enough space for shipped files: this manager stores at most ${formatBinarySize(maxBytes, ' ')} of them, including those of earlier releases. Remove old releases with "shoal stack prune STACK", or put the files in an image`,
  );
}
