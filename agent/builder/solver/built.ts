import { finishAll } from '../../../shared/async/finish-all.ts';
import { Limiter } from '../../../shared/async/limiter.ts';
import type { Clock } from '../../../shared/clock.ts';
import { ShoalError } from '../../../shared/errors.ts';
import type { StoppedRoots } from '../../containers/runtime/mounts/io/container-root.ts';
import type { ContainerdImages } from '../../image/images.ts';
import type { ContentStore } from '../../image/io/content.ts';
import { sha256 } from '../../image/io/digest.ts';
import type { ImageStore } from '../../image/io/image-store.ts';
import { manifestDocument, storeManifest } from '../../image/io/load.ts';
import { type Descriptor, OCI_CONFIG, type Platform } from '../../image/manifest.ts';
import { referencesOf } from '../../image/owner.ts';
import type { LayersTarget } from '../../image/source.ts';
import type { ImageGate } from '../../image/trust/types.ts';
import type { Image, NewNames } from '../../image/types.ts';
import type { FilesFrom, Plan } from '../plan-types.ts';
import type { Annotation, BuildEvent, BuildRequest, Built, Origin } from '../types.ts';
import { annotationsField, checkPlatforms } from './annotations.ts';
import { type Attestation, type ImageUsed, provenance } from './attestations.ts';
import type { BuildImages } from './build-images.ts';
import type { CacheEntry } from './cache-table.ts';
import { type ExportSubstep, withExportProgress } from './export-progress.ts';
import { chainOf, needs } from './graph.ts';
import { type BuiltLayer, imageConfig, squashedConfig } from './image-config.ts';
import type { ImageLayers } from './io/image-layers.ts';
import { type BuildSnapshots, viewOf } from './io/snapshots.ts';
import { type SharedLayer, sendSteps } from './shared-cache.ts';
import type { StepCache } from './step-cache.ts';
import type { Files } from './types.ts';

export type BuiltDeps = Readonly<{
  images: ContainerdImages;
  gate: ImageGate;
  content: ContentStore;
  layers: ImageLayers;
  cache: StepCache;
  snapshots: BuildSnapshots;
  roots: StoppedRoots;
  platform: Platform;
  clock: Clock;
}>;

export type BuiltParts = Readonly<{
  plan: Plan;
  request: BuildRequest;
  images: BuildImages;
  /** The result of each step. `files` is the final result of the build. */
  steps: readonly Files[];
  files: Files;
  startedMs: number;
  close: () => Promise<void>;
}>;

type ImageParts = Readonly<{
  /** The image configuration. */
  document: object;
  layers: readonly Descriptor[];
  chainId: string;
}>;

/** Maximum number of layers that are created concurrently. */
const PARALLEL = 2;

/** The result of a build. It holds the snapshots of the steps and creates an image from them on demand. */
export class BuiltImage implements Built {
  readonly #deps: BuiltDeps;
  readonly #plan: Plan;
  readonly request: BuildRequest;
  readonly startedMs: number;
  readonly #images: BuildImages;
  readonly #steps: readonly Files[];
  readonly #close: () => Promise<void>;
  readonly files: Files;

  constructor(deps: BuiltDeps, built: BuiltParts) {
    this.#deps = deps;
    this.#plan = built.plan;
    this.request = built.request;
    this.startedMs = built.startedMs;
    this.#images = built.images;
    this.#steps = built.steps;
    this.#close = built.close;
    this.files = built.files;
  }

  get config() {
    return this.#plan.result.config;
  }

  get platform(): string {
    return this.#plan.result.platform;
  }

  store(
    names: NewNames,
    onEvent: (event: BuildEvent) => void,
    signal: AbortSignal,
    annotations: readonly Annotation[] = [],
  ): Promise<Readonly<{ imageId: string; manifestDigest: string }>> {
    const { clock, images } = this.#deps;
    return withExportProgress(sha256(`export ${this.files.id}`), clock, onEvent, async (show) => {
      checkPlatforms(annotations, [this.platform]);
      const here =
        annotations.length > 0 || 'repository' in names
          ? undefined
          : await this.#findIdenticalImage(names, signal);
      if (here !== undefined) return { imageId: here.id, manifestDigest: here.targetDigest };
      const image = await images.add(names, (store, lease) =>
        this.writeImage(store, lease, show, annotations, signal),
      );
      for (const name of referencesOf(names))
        await show(`naming to ${name}`, async () => undefined);
      return { imageId: image.id, manifestDigest: image.targetDigest };
    });
  }

  /** Returns the image id and chain ID. Call it after writeImage(). */
  async unpacked(signal: AbortSignal): Promise<Readonly<{ id: string; chainId: string }>> {
    const { document, chainId } = await this.parts(signal);
    return { id: configOf(document).descriptor.digest, chainId };
  }

  /** Returns the provenance attestation. With `isWhole`, it includes the build arguments and the Dockerfile. */
  async provenance(isWhole: boolean, signal: AbortSignal): Promise<Attestation> {
    const { request, platform, startedMs } = this;
    const images = await this.#imagesUsed(signal);
    const endedMs = this.#deps.clock.now();
    return provenance({ request, platform, images, startedMs, endedMs, isWhole });
  }

  async origins(signal: AbortSignal): Promise<readonly Origin[]> {
    return [{ platform: this.platform, ...(await this.provenance(false, signal)) }];
  }

  #imagesUsed(signal: AbortSignal): Promise<readonly ImageUsed[]> {
    return Promise.all(
      (this.#plan.images ?? []).map(async ({ reference, platform }) => {
        const { targetDigest } = await this.#images.get({ reference, platform }, signal);
        return { reference, platform, digest: targetDigest };
      }),
    );
  }

  async shareSteps(to: LayersTarget, all: boolean, signal: AbortSignal): Promise<Descriptor> {
    return sendSteps(this.#deps.images, await this.sharedSteps(all, signal), to, signal);
  }

  /**
   * Returns the steps that other hosts can reuse as a cache. With `all`, includes stages that are not part of the
   * image.
   */
  async sharedSteps(all: boolean, signal: AbortSignal): Promise<readonly SharedLayer[]> {
    const { cache, layers } = this.#deps;
    const { steps } = this.#plan;
    /** The chain ID after each step. */
    const chains = new Map<number, string>();
    const shared: SharedLayer[] = [];
    for (const index of all ? steps.keys() : chainOf(this.#plan)) {
      const below = await this.#parentChainId(steps[index]?.base, chains, signal);
      const result = cache.byId(this.#steps[index]?.id ?? '');
      if (below === undefined || result === undefined) continue;
      const { layer, ...blob } = await layers.blobOf(result, signal);
      chains.set(index, await layers.chain({ ...blob, layer }, below, signal));
      const { inputs, createdMs } = blob;
      shared.push({ below, inputs, createdMs, ...layerOf(layer) });
    }
    return shared;
  }

  /**
   * Returns the chain ID of the layers that a step starts from, or undefined if other hosts cannot identify those
   * layers.
   */
  async #parentChainId(
    base: FilesFrom | undefined,
    chains: ReadonlyMap<number, string>,
    signal: AbortSignal,
  ): Promise<string | undefined> {
    if (base?.kind === 'scratch') return '';
    if (base?.kind === 'step') return chains.get(base.step);
    return base?.kind === 'image' ? (await this.#images.get(base, signal)).chainId : undefined;
  }

  async withRoot<T>(use: (directory: string) => Promise<T>): Promise<T> {
    const { roots, snapshots, cache } = this.#deps;
    const snapshot = cache.byId(this.files.id)?.snapshot ?? this.files.snapshot;
    const view = viewOf(await snapshots.directories(snapshot));
    const id = `built-${clockId(this.#deps.clock)}`;
    return roots.withMounted([view], [], { id, readOnly: true }, use);
  }

  close(): Promise<void> {
    return this.#close();
  }

  /** Returns the configuration, layers and chain ID of the image, creating any missing layers. */
  async parts(signal: AbortSignal): Promise<ImageParts> {
    const parent = await this.#parent(signal);
    if (this.request.squash && this.#steps.length > 0) return this.#squash(parent, signal);
    const own = await this.#layers(parent?.chainId ?? '', signal);
    return {
      document: imageConfig(this.#plan, parent?.document, own.layers, this.#deps.platform),
      layers: [...(parent?.layers ?? []), ...own.layers.map(({ blob }) => blob)],
      chainId: own.chainId,
    };
  }

  /** Squashes the layers added by this build into one. Its snapshot is created when the image is stored. */
  async #squash(parent: ImageParts | undefined, signal: AbortSignal): Promise<ImageParts> {
    const { layers, platform } = this.#deps;
    const steps = this.#results();
    const top = steps.at(-1)?.result.snapshot ?? '';
    const { digest, size, mediaType } = await layers.between(parent?.chainId ?? '', top, signal);
    const own = steps.map(({ step, result }) => ({ ...result, step, diffId: '' }));
    const document = imageConfig(this.#plan, parent?.document, own, platform);
    return {
      document: squashedConfig(document, parent?.document, digest),
      layers: [...(parent?.layers ?? []), { digest, size, mediaType }],
      chainId: '',
    };
  }

  /** Returns the cache entries of the steps that form the image's layers, lowest first. */
  #results(): readonly Readonly<{ step: number; result: CacheEntry }>[] {
    return chainOf(this.#plan).map((step) => {
      const result = this.#deps.cache.byId(this.#steps[step]?.id ?? '');
      if (result === undefined)
        throw new ShoalError('internal', `build step ${step} has no cached result`);
      return { step, result };
    });
  }

  async #parent(signal: AbortSignal): Promise<ImageParts | undefined> {
    const { base, baseContext = '' } = this.#plan.result;
    const other = this.request.namedContexts.get(baseContext);
    if (other?.kind === 'built' && other.built instanceof BuiltImage)
      return other.built.parts(signal);
    if (base === undefined) return undefined;
    const image = await this.#images.get(base, signal);
    const { manifest, chainIds } = await this.#images.content(image);
    const document = await this.#images.document(image.id);
    return { document, layers: manifest.layers, chainId: chainIds.at(-1) ?? '' };
  }

  /**
   * Returns the existing image if an identical build is already stored under these names. This avoids calls to
   * containerd.
   */
  async #findIdenticalImage(
    names: readonly string[],
    signal: AbortSignal,
  ): Promise<Image | undefined> {
    const { images, platform } = this.#deps;
    const { baseContext } = this.#plan.result;
    const own = this.#results().flatMap(({ step, result }): ImageLayer[] => {
      const { layer, createdMs, inputs } = result;
      return layer === undefined ? [] : [{ step, createdMs, inputs, ...layerOf(layer) }];
    });
    if (this.#latestMs !== undefined) return undefined;
    if (this.request.squash || baseContext || own.length < this.#results().length) return undefined;
    const parent = await this.#parent(signal);
    const document = imageConfig(this.#plan, parent?.document, own, platform);
    const { descriptor: config } = configOf(document);
    if (names.length > 0) return images.findTagged(names, config.digest);
    // Another user's manifest can have the same configuration and other blobs.
    const layers = [...(parent?.layers ?? []), ...own.map(({ blob }) => blob)];
    return images.findManifest(manifestDocument({ config, layers }).digest);
  }

  /** Writes the image to the store without tagging it. */
  async writeImage(
    store: ImageStore,
    lease: string,
    show: ExportSubstep,
    annotations: readonly Annotation[],
    signal: AbortSignal,
  ): Promise<Descriptor> {
    const { platform } = this.#deps;
    const { document, layers } = await show('exporting layers', () => this.parts(signal));
    const { body, descriptor: config } = configOf(document);
    const { digest } = config;
    return show(`writing image ${digest}`, async () => {
      await store.content.writeBytes(body, { lease, digest });
      const manifest = {
        config,
        layers,
        ...annotationsField(annotations, 'manifest', this.platform),
      };
      await this.#deps.cache.flush();
      return storeManifest(manifest, store, { lease, platform, signal });
    });
  }

  /** Creates the layer blobs concurrently, then their snapshots in order, because each snapshot needs its parent. */
  async #layers(
    base: string,
    signal: AbortSignal,
  ): Promise<{ layers: readonly ImageLayer[]; chainId: string }> {
    const { layers } = this.#deps;
    const limiter = new Limiter(PARALLEL);
    const created = await finishAll(
      this.#results().map(({ step, result }) =>
        limiter.run(async () => ({ step, result: await layers.blobOf(result, signal) }), signal),
      ),
    );
    let below = base;
    for (const { result } of created) below = await layers.chain(result, below, signal);
    const latestMs = this.#latestMs;
    if (latestMs !== undefined)
      return { layers: await this.#clampedLayers(latestMs, signal), chainId: below };
    const own = created.map(({ step, result: { createdMs, inputs, layer } }) => {
      return { step, createdMs, inputs, ...layerOf(layer) };
    });
    return { layers: own, chainId: below };
  }

  get #latestMs(): number | undefined {
    return this.request.rewritesTimes ? this.#plan.result.createdMs : undefined;
  }

  /**
   * Returns reproducible layers with timestamps clamped to `latestMs`. Their snapshots are created when the image is
   * stored.
   */
  async #clampedLayers(latestMs: number, signal: AbortSignal): Promise<readonly ImageLayer[]> {
    const dated: ImageLayer[] = [];
    for (const { step, result } of this.#results()) {
      const layer = await this.#deps.layers.createClampedLayer(result, latestMs, signal);
      const planned = this.#plan.steps[step];
      // If a RUN step mounts another stage, its input digest includes an id that changes between runs. Omit the digest
      // so that the image stays reproducible.
      const varies =
        planned?.work.kind === 'run' && needs(planned).some(({ kind }) => kind === 'step');
      dated.push({
        step,
        createdMs: latestMs,
        inputs: varies ? '' : result.inputs,
        ...layerOf(layer),
      });
    }
    return dated;
  }
}

type ImageLayer = BuiltLayer & Readonly<{ blob: Descriptor }>;

function layerOf(layer: NonNullable<CacheEntry['layer']>): Pick<ImageLayer, 'diffId' | 'blob'> {
  const { diffId, digest, sizeBytes: size, mediaType } = layer;
  return { diffId, blob: { mediaType, digest, size } };
}

function configOf(document: object): { body: Uint8Array; descriptor: Descriptor } {
  const body = Buffer.from(JSON.stringify(document));
  const digest = sha256(body);
  return { body, descriptor: { mediaType: OCI_CONFIG, digest, size: body.length } };
}

function clockId(clock: Clock): string {
  return `${clock.now()}-${clock.monotonicMs()}`.replace(/\./g, '-');
}
