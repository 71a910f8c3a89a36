import { randomUUID } from 'node:crypto';
import { mkdir } from 'node:fs/promises';
import { KeyedLock } from '../../../shared/async/keyed-lock.ts';
import { isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import { DiffService } from '../../../shared/gen/containerd/diff.ts';
import { ImageRecord, ImagesService } from '../../../shared/gen/containerd/images.ts';
import { SnapshotsService } from '../../../shared/gen/containerd/snapshots.ts';
import { lruCache } from '../../../shared/lru-cache.ts';
import {
  isOutsideError,
  lostSnapshotDirectory,
  withoutUnpackMount,
} from '../../../shared/reasons/outside.ts';
import type { ContainerdClient } from '../../host/containerd/io/containerd.ts';
import { layerDirectories, syncLayer } from '../../host/containerd/io/snapshot-files.ts';
import type { FreeSpace } from '../../host/disk/free-space.ts';
import {
  type ConfigDocument,
  choosePlatform,
  type Descriptor,
  type Index,
  isIndex,
  isIndexDocument,
  type Manifest,
  type Platform,
  parseConfig,
  parseManifest,
} from '../manifest.ts';
import type { ContentStore } from './content.ts';
import { chainIds } from './digest.ts';
import { hasShrunk, restoreFiles } from './layer-repair.ts';

/** The parsed content of the image behind a manifest or index. It is immutable, so it is read only once. */
export type ImageContent = Readonly<{
  /** Digest of the configuration. */
  id: string;
  target: Descriptor;
  manifest: Manifest;
  document: ConfigDocument;
  chainIds: readonly string[];
  layerBytes: readonly number[];
}>;

export type LayerWork = Readonly<{
  /** The chain ID of this layer. `parent` is the chain ID of the layer below, or '' if there is none. */
  name: string;
  parent: string;
  layer: Descriptor;
  diffId: string;
  lease: string;
  /** Whether unpacking stops with `resource-exhausted` when the disk becomes nearly full. */
  keepsFreeSpace?: boolean;
  /** Replaces the store's check of free space for `keepsFreeSpace`. */
  space?: FreeSpace | undefined;
}>;

const MAX_CACHED = 512;
/**
 * Maximum number of hex digits in the digest prefix by which a large image list is split. Three digits give 4096 parts,
 * which is more than any host needs.
 */
const MAX_PREFIX = 3;
const LONG_DEADLINE_MS = 600_000;

/** Manages image names, content and unpacked layers in containerd. */
export class ImageStore {
  readonly snapshotter: string;
  readonly content: ContentStore;
  readonly #client: ContainerdClient;
  readonly #platform: Platform;
  readonly #space: FreeSpace;
  readonly #byTarget = lruCache<ImageContent>(MAX_CACHED);
  /** The chain IDs whose layers `repair` has checked. */
  readonly #checked = new Set<string>();
  readonly #inProgress = new KeyedLock();

  constructor(
    client: ContainerdClient,
    content: ContentStore,
    options: Readonly<{ snapshotter: string; platform: Platform; space: FreeSpace }>,
  ) {
    this.#space = options.space;
    this.#client = client;
    this.content = content;
    this.snapshotter = options.snapshotter;
    this.#platform = options.platform;
  }

  /**
   * Lists the images whose digest starts with `prefix`. containerd has no pagination and rejects lists over 16 MiB, so
   * a large list is fetched by prefix.
   */
  async names(prefix = ''): Promise<readonly ImageRecord[]> {
    const filters = prefix === '' ? [] : [`target.digest~=/^sha256:${prefix}/`];
    try {
      return (await this.#client.call(ImagesService.list, { filters })).images;
    } catch (error) {
      if (!isShoalError(error, 'resource-exhausted') || prefix.length === MAX_PREFIX) throw error;
    }
    const names: ImageRecord[] = [];
    for (const digit of '0123456789abcdef') {
      for (const name of await this.names(prefix + digit)) names.push(name);
    }
    return names;
  }

  async setName(
    name: string,
    target: Descriptor,
    labels: Readonly<Record<string, string>>,
    lease?: string,
  ): Promise<void> {
    const { mediaType, digest, size } = target;
    const image: ImageRecord = {
      name,
      labels: { ...labels },
      target: { mediaType, digest, size, annotations: {} },
      createdAt: undefined,
      updatedAt: undefined,
    };
    await this.content.sync();
    try {
      await this.#client.call(ImagesService.create, { image }, { lease });
    } catch (error) {
      if (!isShoalError(error, 'already-exists')) throw error;
      const updateMask = { paths: ['target', 'labels'] };
      await this.#client.call(ImagesService.update, { image, updateMask }, { lease });
    }
  }

  /** Replaces the labels of a name, unless it has been removed. */
  async setLabels(name: string, labels: Readonly<Record<string, string>>): Promise<void> {
    // containerd reads the target even if the update does not include it.
    const image = ImageRecord.fromPartial({ name, labels: { ...labels }, target: {} });
    try {
      await this.#client.call(ImagesService.update, { image, updateMask: { paths: ['labels'] } });
    } catch (error) {
      if (!isShoalError(error, 'not-found')) throw error;
    }
  }

  /**
   * Removes a name. With `collect`, waits until the content that only this name referenced has been garbage collected.
   */
  async removeName(name: string, collect: boolean): Promise<void> {
    try {
      const request = { name, sync: collect };
      // Removing an image with 100,000 files has taken 30 s on a busy host.
      await this.#client.call(ImagesService.delete, request, { deadlineMs: LONG_DEADLINE_MS });
    } catch (error) {
      if (!isShoalError(error, 'not-found')) throw error;
    }
  }

  /** Returns the content of an image for the host's platform, or undefined if parts of it are missing. */
  async describe(target: Descriptor): Promise<ImageContent | undefined> {
    const known = this.#byTarget.get(target.digest);
    if (known !== undefined) return known;
    const content = await this.describeFor(target, this.#platform);
    if (content === undefined) return undefined;
    this.#byTarget.set(target.digest, content);
    return content;
  }

  /**
   * Like describe(), but uncached and for the given platform. If an index lacks that platform, falls back to one that
   * is available locally.
   */
  async describeFor(target: Descriptor, platform: Platform): Promise<ImageContent | undefined> {
    try {
      const manifest = await this.#manifestOf(target, platform);
      if (manifest === undefined) return undefined;
      const document = parseConfig(await this.content.document(manifest.config.digest));
      const chain = chainIds(document.diffIds);
      return {
        id: manifest.config.digest,
        target,
        manifest,
        document,
        chainIds: chain,
        layerBytes: await this.#layerBytes(manifest, chain),
      };
    } catch (error) {
      if (isShoalError(error, 'not-found')) return undefined;
      throw error;
    }
  }

  forget(targetDigest: string): void {
    this.#byTarget.delete(targetDigest);
  }

  /** Returns a view of the content store whose writes fail before the disk becomes too full. */
  checkedContent(space = this.#space): ReturnType<ContentStore['keepingFreeSpace']> {
    return this.content.keepingFreeSpace(space);
  }

  /** Returns a view of the store whose `unpack` throws `resource-exhausted` when the disk becomes nearly full. */
  keepingFreeSpace(
    space = this.#space,
  ): Pick<ImageStore, 'snapshotter' | 'content' | 'unpack' | 'repair'> {
    return {
      snapshotter: this.snapshotter,
      content: this.content,
      unpack: (manifest, diffIds, lease, signal, onLayer) =>
        this.unpack(manifest, diffIds, lease, signal, onLayer, space),
      repair: this.repair.bind(this),
    };
  }

  /** Creates the missing snapshots of an image, lowest layer first. Each layer's digest is verified. `space` limits the writes. */
  async unpack(
    manifest: Manifest,
    diffIds: readonly string[],
    lease: string,
    signal: AbortSignal,
    onLayer: (layer: Descriptor, step: 'extracting' | 'done') => void = () => undefined,
    space?: FreeSpace,
  ): Promise<void> {
    if (manifest.layers.length !== diffIds.length) {
      throw new ShoalError(
        'invalid-argument',
        `the image has ${manifest.layers.length} layers, but its configuration lists ${diffIds.length}`,
      );
    }
    const chain = chainIds(diffIds);
    for (const [index, layer] of manifest.layers.entries()) {
      const name = chain[index] ?? '';
      const parent = index === 0 ? '' : (chain[index - 1] ?? '');
      const work = {
        name,
        parent,
        layer,
        diffId: diffIds[index] ?? '',
        lease,
        keepsFreeSpace: space !== undefined,
        space,
      };
      await this.unpackLayer(work, signal, () => onLayer(layer, 'extracting'));
      onLayer(layer, 'done');
    }
  }

  /**
   * Restores the files of unpacked layers that are damaged, for example by a power loss. Layers are repaired in place,
   * because other images and containers may be based on them. The blobs must be in the content store.
   */
  async repair(
    { layers }: Manifest,
    diffIds: readonly string[],
    lease: string,
    signal: AbortSignal,
  ): Promise<void> {
    const chain = chainIds(diffIds);
    const depth = await this.unpackedDepth(chain);
    const directories = await this.#directoriesOf(chain[depth - 1], lease);
    // Only the overlay snapshotter keeps each layer in a directory of its own.
    if (directories.length !== depth) return;
    for (const [index, directory] of directories.toReversed().entries()) {
      const [name, layer, diffId] = [chain[index], layers[index], diffIds[index]];
      if (name === undefined || layer === undefined || diffId === undefined) return;
      await this.serialize(name, signal, async () => {
        const request = { snapshotter: this.snapshotter, key: name };
        const { size } = await this.#client.call(SnapshotsService.usage, request);
        if (!(await hasShrunk(directory, size))) return;
        const work = { name, parent: chain[index - 1] ?? '', layer, diffId, lease };
        await this.#extract(work, async (key, fresh) => {
          await restoreFiles(Buffer.from(fresh), Buffer.from(directory));
          await syncLayer(directory);
          await this.#client.call(SnapshotsService.remove, { ...request, key });
        });
      });
    }
    if (this.#checked.size === MAX_CACHED) this.#checked.clear();
    this.#checked.add(chain[depth - 1] ?? '');
  }

  /** Reports whether `repair` has checked a layer and those below it since this process started. */
  wasChecked(chainId: string): boolean {
    return this.#checked.has(chainId);
  }

  /** Returns how many of an image's layers, counted from the bottom, are unpacked. `chain` holds their chain IDs. */
  async unpackedDepth(chain: readonly string[]): Promise<number> {
    for (let depth = chain.length; depth > 0; depth -= 1) {
      if (await this.hasSnapshot(chain[depth - 1] ?? '')) return depth;
    }
    return 0;
  }

  /**
   * Returns the layer directories of a committed snapshot, topmost first, or an empty array if it does not exist.
   * `lease` protects the snapshot from garbage collection.
   */
  async #directoriesOf(parent: string | undefined, lease: string): Promise<string[]> {
    if (parent === undefined) return [];
    const { snapshotter } = this;
    await this.content.hold(lease, `snapshots/${snapshotter}`, parent);
    const request = { snapshotter, key: `check-${randomUUID()}`, parent, labels: {} };
    const view = () => this.#client.call(SnapshotsService.view, request, { lease });
    const { mounts } = await view().catch(async (error: unknown) => {
      // If a layer's directory is missing, containerd reports its path only in the error message.
      const lost = lostSnapshotDirectory(messageOf(error));
      if (lost === undefined) {
        if (isShoalError(error, 'not-found')) return { mounts: [] };
        throw error;
      }
      await mkdir(lost, { recursive: true, mode: 0o755 });
      return view();
    });
    if (mounts.length > 0) await this.#client.call(SnapshotsService.remove, request);
    return layerDirectories(mounts);
  }

  /** Unpacks one layer on top of its parent, unless its snapshot already exists. */
  async unpackLayer(
    work: LayerWork,
    signal: AbortSignal,
    onBegin: () => void = () => undefined,
  ): Promise<void> {
    const { name, lease } = work;
    await this.serialize(name, signal, async () => {
      await this.content.hold(lease, `snapshots/${this.snapshotter}`, name);
      if (await this.hasSnapshot(name)) return;
      onBegin();
      await this.#extract(work, async (key, directory) => {
        await syncLayer(directory);
        const request = { snapshotter: this.snapshotter, name, key, labels: {} };
        await this.#client.call(SnapshotsService.commit, request, { lease });
      });
    });
  }

  async hasSnapshot(name: string): Promise<boolean> {
    try {
      const request = { snapshotter: this.snapshotter, key: name };
      await this.#client.call(SnapshotsService.stat, request);
      return true;
    } catch (error) {
      if (isShoalError(error, 'not-found')) return false;
      throw error;
    }
  }

  /** Extracts a layer into a new snapshot. `finish` must commit or remove that snapshot. */
  async #extract(
    work: LayerWork,
    finish: (key: string, directory: string) => Promise<void>,
  ): Promise<void> {
    const { name, parent, layer, diffId, lease } = work;
    const { snapshotter } = this;
    const key = `extract-${randomUUID()} ${name}`;
    const { mounts } = await this.#client.call(
      SnapshotsService.prepare,
      { snapshotter, key, parent, labels: {} },
      { lease },
    );
    try {
      const { mediaType, digest, size } = layer;
      const apply = (signal?: AbortSignal) =>
        this.#client.call(
          DiffService.apply,
          { diff: { mediaType, digest, size, annotations: {} }, mounts },
          { lease, deadlineMs: LONG_DEADLINE_MS, signal },
        );
      // The size of a blob does not limit the space of its files, which can be compressed, sparse or tiny.
      const { applied } = await (work.keepsFreeSpace
        ? (work.space ?? this.#space).watch(
            await this.content.directory(),
            'the image',
            undefined,
            apply,
          )
        : apply());
      if (applied?.digest !== diffId) {
        throw new ShoalError(
          'invalid-argument',
          `layer ${digest} unpacks to ${applied?.digest ?? 'nothing'}, but the image's configuration expects ${diffId}`,
        );
      }
      const [directory] = layerDirectories(mounts);
      if (directory === undefined)
        throw new ShoalError('unimplemented', `snapshotter ${snapshotter} is not supported`);
      await finish(key, directory);
    } catch (error) {
      await this.#client.call(SnapshotsService.remove, { snapshotter, key }).catch(() => undefined);
      // Another daemon in the same containerd namespace committed the snapshot first.
      if (isShoalError(error, 'already-exists')) return;
      if (!isShoalError(error, 'internal')) throw error;
      const message = `cannot unpack layer ${digestOf(layer)}: ${withoutUnpackMount(error.message)}`;
      // The kernel reports a hard link to a directory as a permission error, but the layer's content causes it.
      const code =
        isOutsideError('unpack-host-fault', error.message) &&
        !isOutsideError('link-to-directory', error.message)
          ? 'internal'
          : 'invalid-argument';
      throw new ShoalError(code, message, { cause: error });
    }
  }

  /**
   * Serializes work on one blob digest or layer chain ID. A second caller waits and then finds the work already done.
   */
  serialize<T>(digest: string, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    return this.#inProgress.run(digest, work, signal);
  }

  async #manifestOf(target: Descriptor, platform: Platform): Promise<Manifest | undefined> {
    const document = parseManifest(await this.content.document(target.digest));
    if (!isIndexDocument(document)) return document;
    for (const candidate of candidates(document, platform)) {
      if (isIndex(candidate.mediaType)) continue;
      if ((await this.content.sizeOf(candidate.digest)) === undefined) continue;
      const manifest = parseManifest(await this.content.document(candidate.digest));
      if (!isIndexDocument(manifest)) return manifest;
    }
    return undefined;
  }

  /**
   * Returns the unpacked size of each layer, as Docker reports it, or the blob sizes if the image is not unpacked yet.
   */
  async #layerBytes({ layers }: Manifest, chain: readonly string[]): Promise<number[]> {
    const bytes: number[] = [];
    for (const key of chain) {
      const request = { snapshotter: this.snapshotter, key };
      const usage = await this.#client.call(SnapshotsService.usage, request).catch((error) => {
        if (isShoalError(error, 'not-found')) return undefined;
        throw error;
      });
      if (usage === undefined) return layers.map(({ size }) => size);
      bytes.push(usage.size);
    }
    return bytes;
  }
}

function digestOf({ digest }: Descriptor): string {
  return digest.slice('sha256:'.length, 'sha256:'.length + 12);
}

/**
 * Returns the manifests of an index with the preferred platform first. The others are fallbacks, because the image may
 * have been pulled with `--platform`.
 */
function candidates(index: Index, platform: Platform): readonly Descriptor[] {
  try {
    const own = choosePlatform(index, platform);
    return [own, ...index.manifests.filter((each) => each !== own)];
  } catch {
    return index.manifests;
  }
}
