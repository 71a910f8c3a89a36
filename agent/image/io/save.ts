import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { type Pack, pack } from 'tar-stream';
import { normalizedName, parseReference } from '../../../shared/docker/reference.ts';
import { OCI_INDEX, OCI_MANIFEST } from '../manifest.ts';
import { sha256 } from './digest.ts';
import type { ImageContent, ImageStore } from './image-store.ts';
import { manifestDocument } from './load.ts';
import { storedParts } from './push.ts';

/** An image and the short-form names to save it under. */
export type Saved = Readonly<{ image: ImageContent; names: readonly string[] }>;

/**
 * Streams a tar archive that is both a docker-archive (manifest.json, repositories) and an OCI layout (index.json).
 * Each blob is written once, under blobs/sha256/, exactly as it is stored.
 */
export async function* saveArchive(
  images: readonly Saved[],
  store: ImageStore,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void, void> {
  const tar = pack();
  const filling = fill(tar, images, store, signal).catch((error) => tar.destroy(error));
  try {
    for await (const chunk of tar as AsyncIterable<Buffer>) yield chunk;
  } finally {
    tar.destroy();
    await filling;
  }
}

async function fill(
  tar: Pack,
  images: readonly Saved[],
  store: ImageStore,
  signal: AbortSignal,
): Promise<void> {
  const written = new Set<string>();
  const blob = async (digest: string, size: number) => {
    if (written.has(digest)) return;
    written.add(digest);
    const entry = tar.entry({ name: blobPath(digest), size });
    await pipeline(Readable.from(store.content.read(digest, signal)), entry, { signal });
  };
  const manifests: object[] = [];
  const items: object[] = [];
  const repositories: Record<string, Record<string, string>> = {};
  for (const { image, names } of images) {
    const { config, layers } = image.manifest;
    for (const part of [config, ...layers]) await blob(part.digest, part.size);
    const document = async (body: string | Buffer) => {
      const digest = sha256(body);
      if (!written.has(digest)) await addTextEntry(tar, blobPath(digest), body);
      written.add(digest);
      return { digest, size: Buffer.byteLength(body) };
    };
    const { images: parts, index } = await storedParts(store.content, image);
    // Prefer the stored manifest, so that the image keeps its digest. That manifest is unavailable only if some layers
    // are missing.
    const [stored] = parts.filter(({ manifest }) => manifest.config.digest === config.digest);
    const body = stored?.bytes ?? Buffer.from(manifestDocument(image.manifest).bytes);
    const own = {
      mediaType: stored?.descriptor.mediaType ?? OCI_MANIFEST,
      ...(await document(body)),
    };
    for (const part of index === undefined ? [] : parts) {
      const { config, layers } = part.manifest;
      for (const each of [config, ...layers]) await blob(each.digest, each.size);
      await document(part.bytes);
    }
    if (index !== undefined) await document(index.bytes);
    const { mediaType, digest, size } = index?.descriptor ?? own;
    const descriptor = { mediaType, digest, size };
    if (names.length === 0) manifests.push(descriptor);
    for (const name of names) {
      const annotations = {
        'io.containerd.image.name': normalizedName(parseReference(name)),
        'org.opencontainers.image.ref.name': name.slice(name.lastIndexOf(':') + 1),
      };
      manifests.push({ ...descriptor, annotations });
      const colon = name.lastIndexOf(':');
      const repository = name.slice(0, colon);
      repositories[repository] = {
        ...repositories[repository],
        [name.slice(colon + 1)]: image.chainIds.at(-1)?.slice('sha256:'.length) ?? '',
      };
    }
    items.push({
      Config: blobPath(config.digest),
      RepoTags: names.length === 0 ? null : names,
      Layers: layers.map((layer) => blobPath(layer.digest)),
    });
  }
  await addTextEntry(
    tar,
    'index.json',
    JSON.stringify({ schemaVersion: 2, mediaType: OCI_INDEX, manifests }),
  );
  await addTextEntry(tar, 'oci-layout', JSON.stringify({ imageLayoutVersion: '1.0.0' }));
  await addTextEntry(tar, 'manifest.json', JSON.stringify(items));
  await addTextEntry(tar, 'repositories', JSON.stringify(repositories));
  tar.finalize();
}

function blobPath(digest: string): string {
  return `blobs/sha256/${digest.slice('sha256:'.length)}`;
}

function addTextEntry(tar: Pack, name: string, body: string | Buffer): Promise<void> {
  return new Promise((resolve, reject) => {
    tar.entry({ name }, body, (error) => (error ? reject(error) : resolve()));
  });
}
