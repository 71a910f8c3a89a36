import { randomUUID } from 'node:crypto';
import { finishAll } from '../../../../shared/async/finish-all.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { DiffService } from '../../../../shared/gen/containerd/diff.ts';
import type { Mount } from '../../../../shared/gen/containerd/types.ts';
import type { ContainerdClient } from '../../../host/containerd/io/containerd.ts';
import type { ContentStore } from '../../../image/io/content.ts';
import { sha256 } from '../../../image/io/digest.ts';
import { type Descriptor, OCI_LAYER } from '../../../image/manifest.ts';
import type { CacheEntry } from '../cache-table.ts';
import type { StepCache } from '../step-cache.ts';
import type { LayerFiles } from './layer-files.ts';
import { type BuildSnapshots, type Draft, viewOf } from './snapshots.ts';

type Layer = NonNullable<CacheEntry['layer']>;
type Layered = CacheEntry & Required<Pick<CacheEntry, 'layer'>>;

/** The deadline is long because a diff reads both file systems in full. */
const DIFF_DEADLINE_MS = 1_800_000;

/** Creates layers for the steps that become part of an image. */
export class ImageLayers {
  readonly #client: ContainerdClient;
  readonly #content: ContentStore;
  readonly #snapshots: BuildSnapshots;
  readonly #files: LayerFiles;
  readonly #cache: StepCache;

  constructor(
    deps: Readonly<{
      client: ContainerdClient;
      content: ContentStore;
      snapshots: BuildSnapshots;
      files: LayerFiles;
      cache: StepCache;
    }>,
  ) {
    this.#client = deps.client;
    this.#content = deps.content;
    this.#snapshots = deps.snapshots;
    this.#files = deps.files;
    this.#cache = deps.cache;
  }

  /** Returns the cache entry with its layer, creating the layer if necessary. */
  async blobOf(result: CacheEntry, signal: AbortSignal): Promise<Layered> {
    const { layer } = result;
    if (layer !== undefined && (await this.#content.hasIntact(layer.digest))) {
      return { ...result, layer };
    }
    const [directory = ''] = await this.#snapshots.directories(result.snapshot);
    return { ...result, layer: await this.#layerOf(directory, signal) };
  }

  /**
   * Creates the layer of a finished writable snapshot on top of the parent chain ID `below`. Also returns the new chain
   * ID, under which the snapshot must be committed for containers to find it.
   */
  async createLayer(
    draft: Draft,
    below: string,
    signal: AbortSignal,
  ): Promise<Readonly<{ layer: Layer; name: string }>> {
    const [layer] = await finishAll([this.#layerOf(draft.folders[0] ?? '', signal), draft.sync()]);
    const name = chainId(below, layer);
    // Add the snapshot to the builder's lease, because it may already exist as part of an image.
    await this.#snapshots.hold(name);
    return { layer, name };
  }

  async #layerOf(directory: string, signal: AbortSignal): Promise<Layer> {
    if (!(await this.#files.deletes(directory, signal))) {
      // Letting containerd's diff service create the layer takes half the CPU time of packing and uploading it. A diff
      // against an empty directory cannot represent deletions, so this works only for a layer without them.
      const all = { type: 'bind', source: directory, target: '', options: ['ro', 'rbind'] };
      const { digest, size } = await this.#diff([], [all], signal);
      return plainLayer(digest, size);
    }
    return this.#packLayer(directory, signal);
  }

  /**
   * Creates the step's layer with timestamps clamped to `latestMs`. The blob is kept while builds are running or an
   * image uses it.
   */
  async createClampedLayer(
    { snapshot }: CacheEntry,
    latestMs: number,
    signal: AbortSignal,
  ): Promise<Layer> {
    const [directory = ''] = await this.#snapshots.directories(snapshot);
    const layer = await this.#packLayer(directory, signal, latestMs);
    await this.#cache.needBlob(layer.digest);
    return layer;
  }

  async #packLayer(directory: string, signal: AbortSignal, latestMs?: number): Promise<Layer> {
    const upload = { ref: `build-layer-${randomUUID()}`, lease: this.#snapshots.lease };
    const writing = this.#content.write(upload, async () => ({
      from: 0,
      data: this.#files.layer(directory, signal, latestMs),
    }));
    const { digest, sizeBytes } = await this.#discardOnFailure(upload.ref, writing);
    return plainLayer(digest, sizeBytes);
  }

  /**
   * Discards a partially written layer if `writing` fails. The builder's containerd lease never expires, so it would
   * otherwise keep that layer on the disk.
   */
  async #discardOnFailure<T>(ref: string, writing: Promise<T>): Promise<T> {
    try {
      return await writing;
    } catch (error) {
      await this.#content.discard(ref);
      throw error;
    }
  }

  /** Creates one layer with all differences between the snapshots `below` and `top`. Reads both in full. */
  async between(below: string, top: string, signal: AbortSignal): Promise<Descriptor> {
    const [left, right] = [
      await this.#snapshots.directories(below),
      await this.#snapshots.directories(top),
    ];
    const layer = await this.#diff(
      left.length === 0 ? [] : [viewOf(left)],
      [viewOf(right)],
      signal,
    );
    await this.#cache.needBlob(layer.digest);
    return layer;
  }

  async #diff(left: Mount[], right: Mount[], signal: AbortSignal): Promise<Descriptor> {
    const ref = `build-layer-${randomUUID()}`;
    const request = { left, right, mediaType: OCI_LAYER, ref, labels: {} };
    const call = { lease: this.#snapshots.lease, signal, deadlineMs: DIFF_DEADLINE_MS };
    const { diff } = await this.#discardOnFailure(
      ref,
      this.#client.call(DiffService.diff, request, call),
    );
    if (diff === undefined)
      throw new ShoalError('internal', 'containerd did not return a layer for the diff');
    return { mediaType: OCI_LAYER, digest: diff.digest, size: diff.size };
  }

  /**
   * Makes the step's snapshot available under its chain ID, which is how containers look it up, and returns that ID. If
   * the snapshot was committed under another name, it is copied and the cache keeps the copy. `below` is the parent
   * chain ID, or '' if there is none.
   */
  async chain(result: Layered, below: string, signal: AbortSignal): Promise<string> {
    const name = chainId(below, result.layer);
    if (result.snapshot !== name) {
      await this.#snapshots.hold(name);
      if (!(await this.#snapshots.exists(name))) await this.#clone(result, below, name, signal);
    }
    await this.#cache.moved(result, name);
    return name;
  }

  async #clone(
    result: CacheEntry,
    below: string,
    name: string,
    signal: AbortSignal,
  ): Promise<void> {
    const [from = ''] = await this.#snapshots.directories(result.snapshot);
    await this.#snapshots.create(below, async ({ folders: [to = ''] }) => {
      await this.#files.clone(from, to, signal);
      return name;
    });
  }
}

/**
 * Describes an uncompressed layer. Its digest equals its diff ID, and the build does not have to wait for compression.
 */
function plainLayer(digest: string, sizeBytes: number): Layer {
  return { diffId: digest, digest, sizeBytes, mediaType: OCI_LAYER };
}

function chainId(below: string, { diffId }: Layer): string {
  return below === '' ? diffId : sha256(`${below} ${diffId}`);
}
