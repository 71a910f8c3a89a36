import { ShoalError } from '../../../shared/errors.ts';
import { type Descriptor, MAX_DOCUMENT_BYTES, OCI_MANIFEST } from '../manifest.ts';
import type { BlobTarget, ImageSource, LooseLayers } from '../source.ts';
import { compressedLayers, type PushWork } from './compressed.ts';
import { sha256 } from './digest.ts';
import type { ImageStore, LayerWork } from './image-store.ts';
import { manifestDocument } from './load.ts';
import { blobProgress, shortId } from './progress.ts';
import { withRetries } from './retrying.ts';

/** Compresses and pushes local layers, followed by a manifest tagged `tag`. */
export async function sendLayers(
  to: BlobTarget,
  store: ImageStore,
  { layers, config }: LooseLayers,
  tag: string,
  work: PushWork,
): Promise<Descriptor> {
  const { uploads, onProgress, signal } = work;
  const send = async (blob: Descriptor, read: (offset: number) => AsyncIterable<Uint8Array>) => {
    const id = shortId(blob.digest);
    if (!(await to.has(blob.digest, signal))) {
      const onOffset = blobProgress(blob, 'Pushing', onProgress);
      await to.upload(blob, { mountFrom: undefined, read, onOffset, signal });
    }
    onProgress({ id, status: 'Pushed' });
  };
  const sent = await compressedLayers(layers, store, work);
  const distinct = new Map(sent.map((layer) => [layer.digest, layer]));
  for (const layer of distinct.values()) {
    const read = (offset: number) => store.content.read(layer.digest, signal, offset);
    await uploads.run(() => send(layer, read), signal);
  }
  const { mediaType, bytes } = config;
  const described = { mediaType, digest: sha256(bytes), size: bytes.length };
  await send(described, async function* (offset) {
    yield bytes.subarray(offset);
  });
  const manifest = manifestDocument({ config: described, layers: sent });
  await to.putManifest(tag, OCI_MANIFEST, manifest.bytes, signal);
  return { mediaType: OCI_MANIFEST, digest: manifest.digest, size: manifest.bytes.length };
}

/** Downloads one layer, unless it is already present, and unpacks it on top of its parent. */
export async function fetchLayer(
  from: ImageSource,
  store: ImageStore,
  work: LayerWork,
  signal: AbortSignal,
): Promise<void> {
  const { digest, size: sizeBytes } = work.layer;
  const upload = { ref: `blob-${digest}`, lease: work.lease, digest, sizeBytes };
  const write = () => store.content.write(upload, (offset) => from.blob(digest, offset, signal));
  await store.serialize(digest, signal, () => withRetries(write, signal));
  await store.unpackLayer(work, signal);
}

/** Reads a small blob into memory and verifies its digest. */
export async function documentFrom(
  from: ImageSource,
  digest: string,
  signal: AbortSignal,
): Promise<Buffer> {
  const parts: Uint8Array[] = [];
  let length = 0;
  for await (const part of (await from.blob(digest, 0, signal)).data) {
    length += part.length;
    if (length > MAX_DOCUMENT_BYTES) {
      throw new ShoalError(
        'invalid-argument',
        `${digest} is too large for an image manifest or configuration`,
      );
    }
    parts.push(part);
  }
  const bytes = Buffer.concat(parts);
  if (sha256(bytes) === digest) return bytes;
  throw new ShoalError('invalid-argument', `verification failed for digest ${digest}`);
}
