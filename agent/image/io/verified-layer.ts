// Computes the diff IDs of layers from their content. Unpacking also does that, but skips a layer whose snapshot exists.
import { createHash, randomUUID } from 'node:crypto';
import { ShoalError } from '../../../shared/errors.ts';
import type { Descriptor } from '../manifest.ts';
import type { ImageSource } from '../source.ts';
import { type ArchivedFile, type BlobStore, storeFile } from './archive.ts';
import { decompressed } from './decompress.ts';
import { layerOf } from './load.ts';
import { withRetries } from './retrying.ts';

type Options = Readonly<{ lease: string; signal: AbortSignal }>;
type VerifiedLayer = Readonly<{ diffId: string; blob: Descriptor }>;

/** Returns the diff ID of a stored file, and a blob of it that containerd can unpack. */
export async function verifiedLayer(
  file: ArchivedFile,
  content: BlobStore,
  options: Options,
): Promise<VerifiedLayer> {
  const blob = await layerOf(file, content, options);
  if (file.compression === 'none') return { diffId: file.digest, blob };
  const hash = createHash('sha256');
  for await (const part of decompressed(content.read(file.digest, options.signal)))
    hash.update(part);
  return { diffId: `sha256:${hash.digest('hex')}`, blob };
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
