import { ShoalError } from '../../../../shared/errors.ts';
import { MAX_BLOB_BYTES } from '../../../../shared/shipped/io/package.ts';
import { DigestStore, type FileKind } from '../../../host/disk/io/digest-store.ts';
import type { Blobs } from '../types.ts';

/** Maximum total size, so that operators cannot fill the disk that also holds the Raft log. */
const MAX_STORE_BYTES = 4 * 2 ** 30;

export const BLOB: FileKind = {
  noun: 'archive of shipped files',
  extension: '',
  maxBytes: MAX_BLOB_BYTES,
  isPrivate: true,
};

/** Stores the encrypted archives of large shipped files on a manager node. */
export class BlobStore extends DigestStore implements Blobs {
  /** Takes exclusive ownership of `directory`. */
  constructor(directory: string) {
    super(directory, BLOB);
  }

  override async write(digest: string, chunks: AsyncIterable<Uint8Array | string>): Promise<void> {
    if (this.reservedBytes() + MAX_BLOB_BYTES > MAX_STORE_BYTES) {
      throw new ShoalError(
        'resource-exhausted',
        `a manager stores at most ${MAX_STORE_BYTES / 2 ** 30} GiB of shipped files: remove unused stacks, or put the files in an image`,
      );
    }
    await super.write(digest, chunks);
  }
}
