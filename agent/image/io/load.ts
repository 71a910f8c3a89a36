import { randomUUID } from 'node:crypto';
import { finishAll } from '../../../shared/async/finish-all.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import { LOCAL_MANIFEST_LABEL } from '../../../shared/labels/names.ts';
import {
  type LegacyStep,
  legacyConfig,
  parseDockerList,
  parseLegacyStep,
  parseRepositories,
} from '../docker-archive.ts';
import { configLabels, indexLabels, manifestLabels } from '../gc-labels.ts';
import {
  choosePlatform,
  type Descriptor,
  type Index,
  isIndexDocument,
  MAX_LAYERS,
  type Manifest,
  OCI_CONFIG,
  OCI_INDEX,
  OCI_LAYER,
  OCI_MANIFEST,
  type Platform,
  parseConfig,
  parseManifest,
} from '../manifest.ts';
import { type ArchivedFile, type ArchivedFiles, type BlobStore, storeArchive } from './archive.ts';
import type { Blob } from './content.ts';
import { decompressed } from './decompress.ts';
import { chainIds, sha256 } from './digest.ts';
import type { ImageStore } from './image-store.ts';

/** An image that was loaded and unpacked. `names` are the names in the archive, and can be empty. */
export type Loaded = Readonly<{ target: Descriptor; names: readonly string[]; id: string }>;

/** The ImageStore methods needed to load an archive. */
export type ArchiveStore = Pick<ImageStore, 'snapshotter' | 'unpack' | 'repair'> &
  Readonly<{ content: BlobStore }>;

/**
 * Loads a docker-archive or an OCI layout. The caller must give the images names before the lease ends, or they are
 * garbage collected.
 */
export async function loadArchive(
  tar: AsyncIterable<Uint8Array>,
  store: ArchiveStore,
  options: Options & Readonly<{ prefersLayout?: boolean }>,
): Promise<readonly Loaded[]> {
  const files = await storeArchive(tar, store.content, options.lease, options.signal);
  const docker = files.get('manifest.json');
  const layout = files.get('index.json');
  // Use the OCI layout when a specific platform is requested, because manifest.json lists only one platform of each
  // image.
  const usesLayout = layout !== undefined && options.prefersLayout === true;
  if (docker !== undefined && !usesLayout) return loadDocker(docker, files, store, options);
  if (layout !== undefined) return loadLayout(layout, files, store, options);
  const repositories = files.get('repositories');
  if (repositories !== undefined) return loadLegacy(repositories, files, store, options);
  throw invalid(
    'the archive has neither a manifest.json (docker save) nor an index.json (OCI layout): use "docker import" for a root file system archive',
  );
}

type Options = Readonly<{
  lease: string;
  platform: Platform;
  signal: AbortSignal;
  /** Checks the layers that are already unpacked, and repairs damaged ones. */
  repairs?: boolean;
}>;

async function loadDocker(
  list: ArchivedFile,
  files: ArchivedFiles,
  store: ArchiveStore,
  options: Options,
): Promise<readonly Loaded[]> {
  const loaded: Loaded[] = [];
  for (const item of parseDockerList(await store.content.document(list.digest))) {
    const config = files.need(item.config);
    const layers: Descriptor[] = [];
    for (const path of item.layers) {
      layers.push(await layerOf(files.need(path), store.content, options));
    }
    const target = await storeManifest({ config: configOf(config), layers }, store, options);
    loaded.push({ target, names: item.names, id: config.digest });
  }
  return loaded;
}

async function loadLayout(
  layout: ArchivedFile,
  files: ArchivedFiles,
  store: ArchiveStore,
  options: Options,
): Promise<readonly Loaded[]> {
  const { content } = store;
  const top = parseManifest(await content.document(layout.digest));
  if (!isIndexDocument(top)) throw invalid('index.json is not a valid image index');
  const loaded: Loaded[] = [];
  for (const descriptor of top.manifests) {
    if (files.withDigest(descriptor.digest) === undefined) continue;
    const document = parseManifest(await content.document(descriptor.digest));
    const chosen = isIndexDocument(document)
      ? chooseArchived(document, files, options.platform)
      : descriptor;
    const manifest = isIndexDocument(document)
      ? parseManifest(await content.document(chosen.digest))
      : document;
    if (isIndexDocument(manifest)) throw invalid('nested image indexes are not supported');
    const readable = await readableManifest(manifest, files, content, options);
    let target = descriptor;
    if (readable !== manifest) target = await storeManifest(readable, store, options);
    else {
      await unpackLayers(manifest, store, options);
      await content.label(chosen.digest, manifestLabels(manifest));
      if (isIndexDocument(document)) {
        await keepOtherPlatforms(document, files, content);
        await content.label(descriptor.digest, indexLabels(document));
      }
    }
    loaded.push({ target, names: layoutNames(descriptor), id: manifest.config.digest });
  }
  if (loaded.length === 0) {
    throw invalid('the archive contains none of the images listed in its index.json');
  }
  return loaded;
}

/** Protects the content of every complete platform from garbage collection, so that other nodes can fetch it. */
async function keepOtherPlatforms(
  { manifests }: Index,
  files: ArchivedFiles,
  content: BlobStore,
): Promise<void> {
  const isArchived = ({ digest }: Descriptor) => files.withDigest(digest) !== undefined;
  for (const { digest } of manifests.filter(isArchived)) {
    const manifest = parseManifest(await content.document(digest));
    if (!isIndexDocument(manifest) && [manifest.config, ...manifest.layers].every(isArchived))
      await content.label(digest, manifestLabels(manifest));
  }
}

/** Returns the image name from a descriptor's annotations. Some tools write only a tag, which is ignored. */
function layoutNames({ annotations }: Descriptor): readonly string[] {
  const name: unknown =
    annotations?.['io.containerd.image.name'] ?? annotations?.['org.opencontainers.image.ref.name'];
  return typeof name === 'string' && /[:/]/.test(name) ? [name] : [];
}

/**
 * Selects the host's platform from an index. If the archive contains only one image, it is used regardless of its
 * platform.
 */
function chooseArchived(index: Index, files: ArchivedFiles, platform: Platform): Descriptor {
  const present = index.manifests.filter(
    // Skip attestations, which use the platform "unknown".
    (each) => files.withDigest(each.digest) !== undefined && each.platform?.os !== 'unknown',
  );
  const [first, ...others] = present;
  if (first !== undefined && others.length === 0) return first;
  try {
    return choosePlatform({ manifests: present }, platform);
  } catch (error) {
    throw invalid(`the archive has no image for this host: ${messageOf(error)}`);
  }
}

/**
 * Returns a manifest whose layers containerd can read, or the same object if it already can. containerd supports gzip
 * and zstd, and relies on the media type.
 */
async function readableManifest(
  manifest: Manifest,
  files: ArchivedFiles,
  content: BlobStore,
  options: Options,
): Promise<Manifest> {
  const requireBlob = ({ digest }: Descriptor) => {
    const file = files.withDigest(digest);
    if (file === undefined)
      throw invalid(
        `the archive's manifest references ${digest}, which is missing from the archive`,
      );
    return file;
  };
  requireBlob(manifest.config);
  const layers: Descriptor[] = [];
  for (const layer of manifest.layers) {
    const file = requireBlob(layer);
    const [compression = 'none'] = /gzip$|zstd$/.exec(layer.mediaType) ?? [];
    layers.push(compression === file.compression ? layer : await layerOf(file, content, options));
  }
  const isSame = layers.every((layer, at) => layer === manifest.layers[at]);
  return isSame ? manifest : { config: manifest.config, layers };
}

async function loadLegacy(
  repositories: ArchivedFile,
  files: ArchivedFiles,
  store: ArchiveStore,
  options: Options,
): Promise<readonly Loaded[]> {
  const { content } = store;
  const names = parseRepositories(await content.document(repositories.digest));
  const loaded: Loaded[] = [];
  for (const [id, tags] of names) {
    const steps: LegacyStep[] = [];
    const layers: Descriptor[] = [];
    const diffIds: string[] = [];
    for (let next = id; next !== ''; next = steps[0]?.parent ?? '') {
      const step = parseLegacyStep(await content.document(files.need(`${next}/json`).digest));
      if (steps.unshift(step) > MAX_LAYERS)
        throw invalid('an image in the archive has too many layers');
      const layer = await plainLayer(files.need(`${next}/layer.tar`), content, options);
      layers.unshift({ mediaType: OCI_LAYER, digest: layer.digest, size: layer.sizeBytes });
      diffIds.unshift(layer.digest);
    }
    const config = Buffer.from(JSON.stringify(legacyConfig(steps, diffIds)));
    const digest = sha256(config);
    await content.writeBytes(config, { lease: options.lease, digest });
    const manifest = { config: { mediaType: OCI_CONFIG, digest, size: config.length }, layers };
    const target = await storeManifest(manifest, store, options);
    loaded.push({ target, names: tags, id: digest });
  }
  return loaded;
}

function configOf({ digest, sizeBytes }: ArchivedFile): Descriptor {
  return { mediaType: OCI_CONFIG, digest, size: sizeBytes };
}

/** Returns a blob of a layer that containerd can unpack. */
export async function layerOf(
  file: ArchivedFile,
  content: BlobStore,
  options: Pick<Options, 'lease' | 'signal'>,
): Promise<Descriptor> {
  const { compression } = file;
  if (compression === 'gzip' || compression === 'zstd') {
    const { digest, sizeBytes } = file;
    return { mediaType: `${OCI_LAYER}+${compression}`, digest, size: sizeBytes };
  }
  const { digest, sizeBytes } = await plainLayer(file, content, options);
  return { mediaType: OCI_LAYER, digest, size: sizeBytes };
}

/** Decompresses a layer, so that its digest equals its diff ID. */
async function plainLayer(
  file: ArchivedFile,
  content: BlobStore,
  { lease, signal }: Pick<Options, 'lease' | 'signal'>,
): Promise<Blob> {
  if (file.compression === 'none') return file;
  return content.write({ ref: `plain-${randomUUID()}`, lease }, async () => ({
    from: 0,
    data: decompressed(content.read(file.digest, signal)),
  }));
}

/** Serializes a manifest in the form in which it is stored. */
export function manifestDocument(manifest: Manifest): { bytes: Uint8Array; digest: string } {
  const body = { schemaVersion: 2, mediaType: OCI_MANIFEST, ...manifest };
  const bytes = Buffer.from(JSON.stringify(body));
  return { bytes, digest: sha256(bytes) };
}

/** Writes the manifest of an image whose blobs are in the store, and unpacks it. */
export async function storeManifest(
  manifest: Manifest,
  store: ArchiveStore,
  options: Options,
): Promise<Descriptor> {
  const { bytes, digest } = manifestDocument(manifest);
  await finishAll([
    store.content.writeBytes(bytes, { lease: options.lease, digest }),
    unpackLayers(manifest, store, options),
  ]);
  const labels = { ...manifestLabels(manifest), [LOCAL_MANIFEST_LABEL]: 'true' };
  await store.content.label(digest, labels);
  return { mediaType: OCI_MANIFEST, digest, size: bytes.length };
}

/** Writes a multi-platform index whose manifests are already in the store. */
export async function storeIndex(
  index: Index,
  { content }: ArchiveStore,
  lease: string,
): Promise<Descriptor> {
  const { bytes, digest } = indexDocument(index);
  await content.writeBytes(bytes, { lease, digest, labels: indexLabels(index) });
  await content.label(digest, { [LOCAL_MANIFEST_LABEL]: 'true' });
  return { mediaType: OCI_INDEX, digest, size: bytes.length };
}

export function indexDocument(index: Index): {
  bytes: Uint8Array;
  digest: string;
} {
  const body = { schemaVersion: 2, mediaType: OCI_INDEX, ...index };
  const bytes = Buffer.from(JSON.stringify(body));
  return { bytes, digest: sha256(bytes) };
}

/** Unpacks the layers of a manifest, and makes its configuration keep their snapshots. */
async function unpackLayers(
  manifest: Manifest,
  store: ArchiveStore,
  { lease, signal, repairs }: Options,
): Promise<void> {
  const { content } = store;
  const { diffIds } = parseConfig(await content.document(manifest.config.digest));
  if (repairs) await store.repair(manifest, diffIds, lease, signal);
  await store.unpack(manifest, diffIds, lease, signal);
  const chain = chainIds(diffIds);
  await content.label(manifest.config.digest, configLabels(store.snapshotter, chain.at(-1) ?? ''));
}

function invalid(message: string): ShoalError {
  return new ShoalError('invalid-argument', message);
}
