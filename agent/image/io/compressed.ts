import { randomUUID } from 'node:crypto';
import { pipeline, Readable } from 'node:stream';
import { createGzip } from 'node:zlib';
import type { Limiter } from '../../../shared/async/limiter.ts';
import { LOCAL_MANIFEST_LABEL } from '../../../shared/labels/names.ts';
import { indexLabels, manifestLabels } from '../gc-labels.ts';
import {
  type Descriptor,
  isIndexDocument,
  type Manifest,
  OCI_LAYER,
  parseManifest,
} from '../manifest.ts';
import type { ImageProgress } from '../types.ts';
import type { ImageContent, ImageStore } from './image-store.ts';
import { indexDocument, manifestDocument } from './load.ts';
import { blobProgress, shortId } from './progress.ts';

/** Label on an uncompressed layer that points to its gzipped copy, which is then kept as long as the layer. */
const GZIP_LABEL = 'containerd.io/gc.ref.content.gzip';

export type PushWork = Readonly<{
  lease: string;
  /** Limits the number of layers that are compressed or uploaded at once, across all pushes. */
  uploads: Limiter;
  onProgress: (line: ImageProgress) => void;
  signal: AbortSignal;
}>;

/**
 * Returns the image in the form that is pushed. Locally created layers are stored uncompressed and are gzipped here,
 * which changes the manifest but not the image id. An image whose manifest was not created locally is returned
 * unchanged, so it keeps its digest.
 */
export async function compressedImage(
  image: ImageContent,
  store: ImageStore,
  work: PushWork,
): Promise<ImageContent> {
  const { content } = store;
  const { target } = image;
  if ((await content.labelsOf(target.digest))[LOCAL_MANIFEST_LABEL] === undefined) return image;
  const document = parseManifest(await content.document(target.digest));
  if (!isIndexDocument(document)) {
    const { manifest, descriptor } = await compressedManifest(target, document, store, work);
    return { ...image, manifest, target: descriptor };
  }
  const manifests: Descriptor[] = [];
  for (const each of document.manifests) {
    const own = parseManifest(await content.document(each.digest));
    if (isIndexDocument(own)) manifests.push(each);
    else manifests.push((await compressedManifest(each, own, store, work)).descriptor);
  }
  if (manifests.every((each, at) => each === document.manifests[at])) return image;
  const { bytes, digest } = indexDocument({ ...document, manifests });
  await content.writeBytes(bytes, {
    lease: work.lease,
    digest,
    labels: indexLabels({ manifests }),
  });
  return { ...image, target: { ...target, digest, size: bytes.length } };
}

/** Returns a manifest whose uncompressed layers are replaced by gzipped copies. */
export async function compressedManifest(
  descriptor: Descriptor,
  manifest: Manifest,
  store: ImageStore,
  work: PushWork,
): Promise<Readonly<{ manifest: Manifest; descriptor: Descriptor }>> {
  const { layers } = manifest;
  if (!layers.some(isPlain)) return { manifest, descriptor };
  const sent = { ...manifest, layers: await compressedLayers(layers, store, work) };
  const { bytes, digest } = manifestDocument(sent);
  const labels = manifestLabels(sent);
  await store.content.writeBytes(bytes, { lease: work.lease, digest, labels });
  return { manifest: sent, descriptor: { ...descriptor, digest, size: bytes.length } };
}

/** Gzips the uncompressed layers. The first failure cancels the others. */
export async function compressedLayers(
  layers: readonly Descriptor[],
  store: ImageStore,
  work: PushWork,
): Promise<Descriptor[]> {
  const stop = new AbortController();
  const signal = AbortSignal.any([work.signal, stop.signal]);
  const compressing = layers.map(async (layer) => {
    if (!isPlain(layer)) return layer;
    const compress = () => gzipLayer(layer, store, { ...work, signal });
    return work.uploads.run(
      () => store.serialize(`gzip ${layer.digest}`, signal, compress),
      signal,
    );
  });
  try {
    return await Promise.all(compressing);
  } catch (error) {
    stop.abort();
    await Promise.allSettled(compressing);
    throw error;
  }
}

function isPlain({ mediaType }: Descriptor): boolean {
  return mediaType === OCI_LAYER;
}

async function gzipLayer(
  layer: Descriptor,
  store: ImageStore,
  work: PushWork,
): Promise<Descriptor> {
  const { content } = store;
  const { lease, signal, onProgress } = work;
  const mediaType = `${OCI_LAYER}+gzip`;
  const known = (await content.labelsOf(layer.digest))[GZIP_LABEL];
  if (known !== undefined) {
    await content.hold(lease, 'content', known);
    const size = await content.sizeOf(known);
    if (size !== undefined) return { mediaType, digest: known, size };
  }
  const onOffset = blobProgress(layer, 'Compressing', onProgress);
  const plain = async function* () {
    let offset = 0;
    for await (const part of content.read(layer.digest, signal)) {
      offset += part.length;
      onOffset(offset);
      yield part;
    }
  };
  const upload = { ref: `gzip-${randomUUID()}`, lease };
  const { digest, sizeBytes: size } = await content.write(upload, async () => ({
    from: 0,
    // pipeline() passes an error in the source on to the reader of the gzip stream.
    data: pipeline(Readable.from(plain()), createGzip(), () => undefined),
  }));
  await content.label(layer.digest, { [GZIP_LABEL]: digest });
  onProgress({ id: shortId(layer.digest), status: 'Compressed' });
  return { mediaType, digest, size };
}
