import type { Limiter } from '../../../shared/async/limiter.ts';
import { ShoalError } from '../../../shared/errors.ts';
import {
  choosePlatform,
  type Descriptor,
  type Index,
  isIndexDocument,
  type Manifest,
  type Platform,
  parseManifest,
} from '../manifest.ts';
import type { ImageProgress, PushedImage } from '../types.ts';
import type { ContentStore } from './content.ts';
import type { ImageContent } from './image-store.ts';
import { blobProgress, shortId } from './progress.ts';
import type { PushRepository } from './push-repository.ts';

type Document = Readonly<{ descriptor: Descriptor; bytes: Buffer }>;
type ImageDocument = Document & Readonly<{ manifest: Manifest }>;
/** The manifests and the optional index to push. `index` is sent last, after the manifests that it references. */
type Plan = Readonly<{ images: readonly ImageDocument[]; index?: Document }>;

/** Pushes an image exactly as it is stored. The caller must protect it from garbage collection. */
export async function pushImage(
  repository: PushRepository,
  content: ContentStore,
  image: ImageContent,
  options: Readonly<{
    /** If undefined, the image is pushed by digest only. */
    tag: string | undefined;
    /** If set, pushes only this platform of a multi-platform image. */
    platform: Platform | undefined;
    /** Maps a layer's digest to another repository that has the layer. */
    mounts: ReadonlyMap<string, string>;
    /** Limits the number of concurrent blob uploads across all pushes. */
    uploads: Limiter;
    onProgress: (line: ImageProgress) => void;
    signal: AbortSignal;
  }>,
): Promise<PushedImage> {
  const { tag, uploads, mounts, onProgress } = options;
  const { images, index } = await storedParts(content, image, options.platform);
  const layers = distinct(images.flatMap(({ manifest }) => manifest.layers));
  const configs = distinct(images.map(({ manifest }) => manifest.config));
  for (const { digest } of layers) onProgress({ id: shortId(digest), status: 'Preparing' });

  // The first failed upload cancels the others, so that none continues after the API response to the push has ended.
  const stop = new AbortController();
  const signal = AbortSignal.any([options.signal, stop.signal]);
  const send = async (blob: Descriptor, report: (line: ImageProgress) => void) => {
    const id = shortId(blob.digest);
    if (await repository.has(blob.digest, signal)) {
      report({ id, status: 'Layer already exists' });
      return;
    }
    const mountFrom = mounts.get(blob.digest);
    const mounted = await repository.upload(blob, {
      mountFrom,
      read: (offset) => content.read(blob.digest, signal, offset),
      onOffset: blobProgress(blob, 'Pushing', report),
      signal,
    });
    report({ id, status: mounted ? `Mounted from ${mountFrom}` : 'Pushed' });
  };
  const sending = layers.map((layer) => {
    if (uploads.isFull) onProgress({ id: shortId(layer.digest), status: 'Waiting' });
    return uploads.run(() => send(layer, onProgress), signal);
  });
  try {
    await Promise.all(sending);
  } catch (error) {
    stop.abort();
    await Promise.allSettled(sending);
    throw error;
  }
  for (const config of configs) await send(config, () => undefined);

  for (const { descriptor, bytes } of images) {
    const name = (index === undefined && tag) || descriptor.digest;
    await repository.putManifest(name, descriptor.mediaType, bytes, signal);
  }
  if (index !== undefined) {
    const { digest, mediaType } = index.descriptor;
    await repository.putManifest(tag ?? digest, mediaType, index.bytes, signal);
  }
  const sent = index ?? images[0];
  if (sent === undefined)
    throw new ShoalError('invalid-argument', 'the image has no manifest to push');
  const isPart = sent.descriptor.digest !== image.target.digest;
  return {
    ...toPushedImage(sent.descriptor),
    ...(isPart && { partOf: toPushedImage(image.target) }),
  };
}

/**
 * Returns the manifests and the index to push or save for an image. A multi-platform index is included only if all of
 * its images are local. Otherwise only the local image's manifest is returned.
 */
export async function storedParts(
  content: ContentStore,
  image: ImageContent,
  platform?: Platform,
): Promise<Plan> {
  const { target } = image;
  const bytes = await content.document(target.digest);
  const document = parseManifest(bytes);
  if (!isIndexDocument(document)) {
    const own = image.document.image;
    if (platform && (own.os !== platform.os || own.architecture !== platform.architecture)) {
      throw new ShoalError(
        'not-found',
        `the image is for ${own.os}/${own.architecture}, not for ${platform.os}/${platform.architecture}`,
      );
    }
    return { images: [{ descriptor: target, bytes, manifest: document }] };
  }
  const here = await completeImages(content, document);
  if (platform !== undefined) {
    const chosen = choosePlatform(
      { manifests: here.map(({ descriptor }) => descriptor) },
      platform,
    );
    return { images: here.filter(({ descriptor }) => descriptor === chosen) };
  }
  if (here.length === document.manifests.length) {
    return { images: here, index: { descriptor: target, bytes } };
  }
  return { images: here.filter(({ manifest }) => manifest.config.digest === image.id).slice(0, 1) };
}

/** Returns the manifests of an index whose configuration and layers are all in the store. */
export async function completeImages(
  content: ContentStore,
  index: Index,
): Promise<ImageDocument[]> {
  const complete: ImageDocument[] = [];
  for (const descriptor of index.manifests) {
    if ((await content.sizeOf(descriptor.digest)) === undefined) continue;
    const bytes = await content.document(descriptor.digest);
    const manifest = parseManifest(bytes);
    if (isIndexDocument(manifest)) continue;
    const sizes = await Promise.all(
      [manifest.config, ...manifest.layers].map(({ digest }) => content.sizeOf(digest)),
    );
    if (!sizes.includes(undefined)) complete.push({ descriptor, bytes, manifest });
  }
  return complete;
}

function distinct(blobs: readonly Descriptor[]): readonly Descriptor[] {
  return [...new Map(blobs.map((blob) => [blob.digest, blob])).values()];
}

function toPushedImage({ mediaType, digest, size }: Descriptor): PushedImage {
  return { mediaType, digest, sizeBytes: size };
}
