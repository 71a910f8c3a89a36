import { CONFIG_FILE } from '../../shared/docker/api/service-images.ts';
import { ShoalError } from '../../shared/errors.ts';
import { lruCache } from '../../shared/lru-cache.ts';
import type { DisposableImages } from './disposable.ts';
import type { ImageNames } from './image-names.ts';
import { storeArchive } from './io/archive.ts';
import { sha256 } from './io/digest.ts';
import type { ImageStore } from './io/image-store.ts';
import { storeManifest } from './io/load.ts';
import { documentFrom } from './io/loose-layers.ts';
import { chooseManifest } from './io/pull.ts';
import { withRetries } from './io/retrying.ts';
import {
  downloadLayer,
  type VerifiedLayer,
  verifiedBlob,
  verifiedLayer,
} from './io/verified-layer.ts';
import type { LocalImages } from './local-images.ts';
import {
  type Descriptor,
  MAX_LAYERS,
  OCI_CONFIG,
  type Platform,
  parseConfig,
  parsePlatform,
} from './manifest.ts';
import { baseImageName, contentName, isOwnedBy } from './owner.ts';
import type { Registries } from './registries.ts';
import type { Image, RegistryAuth, ServiceImageName, StoredImage } from './types.ts';

/** Maximum size of the configuration of an owner's image. The daemon keeps the configurations of all images in memory. */
const MAX_OWNED_CONFIG_BYTES = 1 << 20;
const MAX_CACHED_BLOBS = 4_096;

type ImageUploadsDeps = Readonly<{
  store: ImageStore;
  names: ImageNames;
  local: LocalImages;
  registries: Registries;
  disposable: DisposableImages;
  platform: Platform;
}>;

type Assembly = Readonly<{
  config: Uint8Array;
  owner: string | undefined;
  /** Returns a layer that the owner does not have yet. Its diff ID must have been computed from its content. */
  newLayer: (diffId: string, index: number) => Promise<Descriptor>;
  lease: string;
  signal: AbortSignal;
}>;

/**
 * Creates images from new layers and the layers that their owner already has (see `owner.ts`). A load or pull reuses
 * any blob or snapshot with a matching digest. Here an owner must supply the content of each layer once, so that the
 * digest of another owner's layer gives no access to it.
 */
export class ImageUploads {
  readonly #deps: ImageUploadsDeps;
  /** Results of `verifiedBlob`, keyed by blob digest. */
  readonly #verified = lruCache<VerifiedLayer>(MAX_CACHED_BLOBS);

  constructor(deps: ImageUploadsDeps) {
    this.#deps = deps;
  }

  /** Returns the diff IDs whose layers an upload must contain. */
  async missingLayers(diffIds: readonly string[], owner: string | undefined): Promise<string[]> {
    const stored = await this.#storedLayers(diffIds, owner);
    return diffIds.filter((diffId) => !stored.has(diffId));
  }

  /** Stores the image in an archive that has `CONFIG_FILE` and the missing layers. */
  upload(
    tar: AsyncIterable<Uint8Array>,
    { repository, isDisposable }: ServiceImageName,
    owner: string | undefined,
    signal: AbortSignal,
  ): Promise<StoredImage> {
    const { store, disposable } = this.#deps;
    const content = store.checkedContent();
    return store.content.withLease('load', async (lease) => {
      const files = await storeArchive(tar, content, lease, signal);
      const file = files.get(CONFIG_FILE);
      if (file === undefined) throw invalid(`the archive has no ${CONFIG_FILE}`);
      const [id, name] = [file.digest, contentName(repository, file.digest)];
      const wanted = { name, imageId: id, isDisposable };
      if ((await disposable.reuse(wanted)) !== undefined) return { id, name };
      const sent = new Map<string, Descriptor>();
      for (const each of files.all.filter((other) => other !== file)) {
        const { diffId, blob } = await verifiedLayer(each, content, { lease, signal });
        sent.set(diffId, blob);
      }
      const newLayer = async (diffId: string) => {
        const blob = sent.get(diffId);
        if (blob !== undefined) return blob;
        throw invalid(
          `layer ${diffId} is neither in the archive nor stored: upload the image again`,
        );
      };
      const config = await content.document(id);
      const target = await this.#assemble({ config, owner, newLayer, lease, signal });
      await disposable.name(wanted, target, lease);
      return { id, name };
    });
  }

  /**
   * Pulls a base image for an owner's build, without the host's credentials and without moving any of the host's tags.
   * `digest` is the image's digest in the registry.
   */
  async pullBase(
    reference: string,
    owner: string,
    options: Readonly<{ auth: RegistryAuth | undefined; platform: string; signal: AbortSignal }>,
  ): Promise<Readonly<{ image: Image; digest: string }>> {
    const { store, disposable, local, registries } = this.#deps;
    const { auth, signal } = options;
    const source = registries.sourceWithoutHostCredentials(reference, auth);
    const top = await withRetries(() => source.top(signal), signal);
    const platform = parsePlatform(options.platform, this.#deps.platform);
    const { manifest } = await chooseManifest(source, top, platform, signal);
    const { digest } = top.descriptor;
    const id = manifest.config.digest;
    // No deployment names a base image, so it stays pending and is removed a day after its last use.
    const wanted = {
      name: baseImageName(owner, id),
      imageId: id,
      isDisposable: true,
      pulled: true,
    };
    const known = await disposable.reuse(wanted);
    if (known !== undefined) return { image: await local.byTarget(known), digest };
    const config = await withRetries(() => documentFrom(source, id, signal), signal);
    const content = store.checkedContent();
    const target = await store.content.withLease('pull', async (lease) => {
      const newLayer = async (diffId: string, index: number) => {
        const layer = manifest.layers[index];
        if (layer === undefined) throw invalid(`the manifest lists no layer for ${diffId}`);
        const found = await downloadLayer(source, layer, content, { lease, signal });
        if (found.diffId === diffId) return found.blob;
        throw invalid(
          `layer ${layer.digest} unpacks to ${found.diffId}, but the image's configuration expects ${diffId}`,
        );
      };
      const created = await this.#assemble({ config, owner, newLayer, lease, signal });
      return disposable.name(wanted, created, lease);
    });
    return { image: await local.byTarget(target), digest };
  }

  async #assemble({ config, owner, newLayer, lease, signal }: Assembly): Promise<Descriptor> {
    const { store, platform } = this.#deps;
    if (owner !== undefined && config.length > MAX_OWNED_CONFIG_BYTES) {
      throw invalid(`the image's configuration exceeds ${MAX_OWNED_CONFIG_BYTES} bytes`);
    }
    const { diffIds } = parseConfig(config);
    if (diffIds.length > MAX_LAYERS) {
      throw invalid(`the image has too many layers (${diffIds.length})`);
    }
    const stored = await this.#storedLayers(diffIds, owner, lease);
    const layers: Descriptor[] = [];
    for (const [index, diffId] of diffIds.entries()) {
      layers.push(stored.get(diffId) ?? (await newLayer(diffId, index)));
    }
    const digest = sha256(config);
    await store.content.writeBytes(config, { lease, digest });
    const manifest = { config: { mediaType: OCI_CONFIG, digest, size: config.length }, layers };
    return storeManifest(manifest, store.keepingFreeSpace(), { lease, platform, signal });
  }

  /**
   * Returns the intact blobs for these diff IDs in the owner's images. A snapshot is not enough, because other nodes
   * fetch the blobs. `lease` protects the blobs from garbage collection.
   */
  async #storedLayers(
    diffIds: readonly string[],
    owner: string | undefined,
    lease?: string,
  ): Promise<ReadonlyMap<string, Descriptor>> {
    const { content } = this.#deps.store;
    const { named, contents } = await this.#deps.names.read();
    const wanted = new Set(diffIds);
    const found = new Map<string, Descriptor>();
    for (const { name, targetDigest } of named) {
      const image = contents.get(targetDigest);
      if (image === undefined || (owner !== undefined && !isOwnedBy(owner, name))) continue;
      for (const [index, { digest }] of image.manifest.layers.entries()) {
        const diffId = image.document.diffIds[index] ?? '';
        if (!wanted.has(diffId) || found.has(diffId)) continue;
        if (lease !== undefined) await content.hold(lease, 'content', digest);
        if (!(await content.hasIntact(digest))) continue;
        // A pull does not unpack a layer whose snapshot exists, so a manifest can list any blob for that layer.
        const layer = await this.#verify(digest);
        if (layer?.diffId === diffId) found.set(diffId, layer.blob);
      }
    }
    return found;
  }

  async #verify(digest: string): Promise<VerifiedLayer | undefined> {
    const layer =
      this.#verified.get(digest) ?? (await verifiedBlob(digest, this.#deps.store.content));
    if (layer !== undefined) this.#verified.set(digest, layer);
    return layer;
  }
}

function invalid(message: string): ShoalError {
  return new ShoalError('invalid-argument', message);
}
