import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import type { StoredBlob } from '../../../../../shared/backups/image-list.ts';
import { blobName } from '../../../../../shared/backups/image-names.ts';
import { blobNamer, sealBlob } from '../../../../../shared/backups/io/sealed-images.ts';
import { isShoalError } from '../../../../../shared/errors.ts';
import type { Content } from '../manifest.ts';
import type { Bytes, ImageRun } from '../types.ts';

/** Content up to this size is stored with one request. */
const SMALL_BYTES = 4 << 20;

/** The blobs that the target has. `period` is part of their ids (see `blobNamer`). */
export type KnownBlobs = Readonly<{ names: Set<string>; period: string }>;

/** Stores each blob of a backup run, unless the target has it. */
export class BlobWriter {
  readonly #run: ImageRun;
  readonly #known: KnownBlobs;
  #namer: ReturnType<typeof blobNamer> | undefined;

  constructor(run: ImageRun, known: KnownBlobs) {
    this.#run = run;
    this.#known = known;
  }

  async blobOf(content: Content): Promise<StoredBlob> {
    this.#namer ??= blobNamer(this.#run.passphrase, this.#run.clusterId, this.#known.period);
    return (await this.#namer)(content);
  }

  has({ id }: StoredBlob): boolean {
    return this.#known.names.has(blobName(this.#run.clusterId, id));
  }

  /** A file appears in a store only when it is complete, and only after its content has matched the digest. */
  async write(blob: StoredBlob, content: Bytes, signal: AbortSignal): Promise<StoredBlob> {
    const { files, clusterId } = this.#run;
    const name = blobName(clusterId, blob.id);
    const file = sealBlob(blob, content);
    try {
      if (blob.size > SMALL_BYTES) await files.putStream(name, file, signal);
      else await files.put(name, Readable.from([await buffer(file)]), signal);
    } catch (error) {
      // Another leader has stored the same content with the same key.
      if (!isShoalError(error, 'already-exists')) throw error;
    }
    this.#known.names.add(name);
    return blob;
  }
}
