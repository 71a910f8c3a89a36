// Computes the diff IDs of layers from their content. Unpacking also does that, but skips a layer whose snapshot exists.
import { createHash, randomUUID } from 'node:crypto';
import { isShoalError, ShoalError } from '../../../shared/errors.ts';
import { type Compression, compressionOf, peek } from '../../../shared/io/compression.ts';
import { type Descriptor, OCI_LAYER } from '../manifest.ts';
import type { ImageSource } from '../source.ts';
import { type ArchivedFile, type BlobStore, storeFile } from './archive.ts';
import type { ContentStore } from './content.ts';
import { decompressed } from './decompress.ts';
import { layerOf } from './load.ts';
import { withRetries } from './retrying.ts';

type Options = Readonly<{ lease: string; signal: AbortSignal }>;
export type VerifiedLayer = Readonly<{ diffId: string; blob: Descriptor }>;

const TAR_BLOCK_BYTES = 512;

/** Returns the diff ID of a stored file, and a blob of it that containerd can unpack. */
export async function verifiedLayer(
  file: ArchivedFile,
  content: BlobStore,
  options: Options,
): Promise<VerifiedLayer> {
  const blob = await layerOf(file, content, options);
  return { diffId: await diffIdOf(file, content, options.signal), blob };
}

/**
 * Like `verifiedLayer`, for a blob that a stored manifest lists. The manifest's media type and size are not trusted.
 * Returns undefined if the blob is missing or is not a layer that containerd can unpack.
 */
export async function verifiedBlob(
  digest: string,
  content: ContentStore,
): Promise<VerifiedLayer | undefined> {
  try {
    const sizeBytes = (await content.sizeOf(digest)) ?? 0;
    const compression = await compressionOfBlob(digest, content);
    if (compression === 'xz' || compression === 'bzip2') return undefined;
    const diffId = await diffIdOf({ digest, sizeBytes, compression }, content);
    const mediaType = compression === 'none' ? OCI_LAYER : `${OCI_LAYER}+${compression}`;
    return { diffId, blob: { mediaType, digest, size: sizeBytes } };
  } catch (error) {
    if (isShoalError(error, 'invalid-argument') || isShoalError(error, 'not-found'))
      return undefined;
    throw error;
  }
}

async function compressionOfBlob(digest: string, content: BlobStore): Promise<Compression> {
  const data = content.read(digest);
  try {
    return compressionOf((await peek(data)).head);
  } finally {
    await data.return();
  }
}

async function diffIdOf(
  file: ArchivedFile,
  content: BlobStore,
  signal?: AbortSignal,
): Promise<string> {
  let { digest, sizeBytes } = file;
  if (file.compression !== 'none') {
    const hash = createHash('sha256');
    sizeBytes = 0;
    for await (const part of decompressed(content.read(file.digest, signal))) {
      hash.update(part);
      sizeBytes += part.length;
    }
    digest = `sha256:${hash.digest('hex')}`;
  }
  // The digest of the string "<parent chain ID> <diff ID>" is the chain ID of another image's snapshot. Unpacking would
  // reuse that snapshot without parsing the string.
  if (sizeBytes > 0 && sizeBytes < TAR_BLOCK_BYTES) {
    const message = `layer ${file.digest} is not a tar archive: it has only ${sizeBytes} bytes`;
    throw new ShoalError('invalid-argument', message);
  }
  return digest;
}

/** Downloads a layer even if the store has a blob with its digest. */
export async function downloadLayer(
  source: ImageSource,
  { digest }: Descriptor,
  content: BlobStore,
  options: Options,
): Promise<VerifiedLayer> {
  const { lease, signal } = options;
  const file = await withRetries(async () => {
    const { data } = await source.blob(digest, 0, signal);
    return storeFile(data, content, { lease, ref: `layer-${randomUUID()}` });
  }, signal);
  if (file.digest === digest) return verifiedLayer(file, content, options);
  throw new ShoalError(
    'invalid-argument',
    `filesystem layer verification failed for digest ${digest}`,
  );
}
