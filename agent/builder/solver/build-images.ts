import type { LRUCache } from 'lru-cache';
import { finishAll } from '../../../shared/async/finish-all.ts';
import type { Clock } from '../../../shared/clock.ts';
import {
  familiarRepository,
  normalizedName,
  parseReference,
  withoutDigest,
} from '../../../shared/docker/reference.ts';
import { isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import { decodeText } from '../../../shared/text/decode.ts';
import type { ContainerdImages } from '../../image/images.ts';
import type { ContentStore } from '../../image/io/content.ts';
import { sha256 } from '../../image/io/digest.ts';
import type { ImageContent } from '../../image/io/image-store.ts';
import { documentFrom } from '../../image/io/loose-layers.ts';
import { isIndexDocument, parseJson, parseManifest } from '../../image/manifest.ts';
import { isOwnedBy } from '../../image/owner.ts';
import type { FetchedManifest, ImageSource } from '../../image/source.ts';
import type { ImageGate } from '../../image/trust/types.ts';
import type { Image, ImageProgress } from '../../image/types.ts';
import { BuildError } from '../errors.ts';
import {
  type BaseImage,
  type ImageName,
  imageKey,
  type NeededImage,
} from '../language/base-images.ts';
import type { BuildEvent, BuildRequest } from '../types.ts';
import { importedSteps } from './imported-steps.ts';
import { baseImage } from './plan-request.ts';
import { CACHE_CONFIG, sharedSteps } from './shared-cache.ts';
import type { ImportedStep } from './types.ts';

type Deps = Readonly<{
  images: ContainerdImages;
  /** The image policy also applies to builds, because build steps run code from their base image. */
  gate: ImageGate;
  content: ContentStore;
  /** Cache of image configurations, keyed by image id. */
  configs: LRUCache<string, Buffer>;
  clock: Clock;
}>;

type Imported = readonly [string, ImportedStep][];
/**
 * Calls `use` to read the `--cache-from` source `name`. If that source is unusable, emits a warning and returns
 * undefined.
 */
type TryCache = <T>(name: string, use: () => Promise<T>) => Promise<T | undefined>;

/**
 * Resolves the images that one build uses, pulling those that are not present locally. A reference resolves to the same
 * image for the whole build.
 */
export class BuildImages {
  readonly #deps: Deps;
  readonly #request: BuildRequest;
  readonly #onEvent: (event: BuildEvent) => void;
  readonly #found = new Map<string, Promise<Image>>();
  readonly #contents = new Map<string, Promise<ImageContent>>();
  readonly #documents = new Map<string, Promise<object>>();

  constructor(deps: Deps, request: BuildRequest, onEvent: (event: BuildEvent) => void) {
    this.#deps = deps;
    this.#request = request;
    this.#onEvent = onEvent;
  }

  /**
   * Returns the base image data that the planner needs. Throws a BuildError that points to the lines that reference the
   * image.
   */
  async base(needed: NeededImage, signal: AbortSignal): Promise<BaseImage> {
    try {
      const image = await this.get(needed, signal);
      await this.content(image);
      return baseImage(await this.document(image.id));
    } catch (error) {
      if (!isShoalError(error)) throw error;
      const { name, content } = this.#request.dockerfile;
      const { firstLine, lastLine } = needed;
      const source = { name, content: decodeText(content), firstLine, lastLine };
      throw new BuildError(error.code, `${needed.reference}: ${error.message}`, {
        cause: error,
        source,
      });
    }
  }

  /** Returns the steps available from the `--cache-from` sources. An unavailable source is skipped with a warning. */
  async imported(signal: AbortSignal): Promise<ReadonlyMap<string, ImportedStep>> {
    const { cacheFrom, cacheStores = [] } = this.#request;
    const tried = async <T>(name: string, use: () => Promise<T>): Promise<T | undefined> => {
      try {
        return await use();
      } catch (error) {
        if (signal.aborted || !isShoalError(error)) throw error;
        const message = `cannot use ${name} as a cache: ${error.message}`;
        this.#onEvent({ kind: 'warning', vertex: '', message });
        return undefined;
      }
    };
    const all = await Promise.all([
      ...cacheFrom.map((name) => tried(name, () => this.#importedFrom(name, tried, signal))),
      ...cacheStores.map(({ name, source }) =>
        tried(name, async () => {
          const top = await source.top(signal);
          const shared = await this.#readExportedCache(name, source, top, tried, signal);
          if (shared !== undefined) return shared;
          throw new ShoalError('invalid-argument', 'the cache was not exported by Shoal');
        }),
      ),
    ]);
    return new Map(all.flatMap((steps) => steps ?? []));
  }

  /**
   * Imports steps from a reference, which can be a local image, a remote image or a cache exported with `--cache-to`.
   */
  async #importedFrom(reference: string, tried: TryCache, signal: AbortSignal): Promise<Imported> {
    const { images } = this.#deps;
    const { platform } = this.#request;
    if ((await this.#findLocal({ reference, platform })) === undefined) {
      const { domain } = parseReference(reference);
      const auth = await this.#request.client.credentials(domain, signal);
      const source = images.source(reference, auth);
      const top = await source.top(signal);
      const shared = await this.#readExportedCache(reference, source, top, tried, signal);
      if (shared !== undefined) return shared;
    }
    const image = await this.get({ reference, platform }, signal);
    const { chainIds, document, manifest } = await this.content(image);
    const { diffIds } = document;
    const { layers } = manifest;
    return importedSteps({ document: await this.document(image.id), chainIds, diffIds, layers });
  }

  /** Returns the steps of an exported cache, or undefined if the manifest is not a cache manifest. */
  async #readExportedCache(
    name: string,
    source: ImageSource,
    top: FetchedManifest,
    tried: TryCache,
    signal: AbortSignal,
  ): Promise<Imported | undefined> {
    const manifest = parseManifest(top.bytes);
    if (isIndexDocument(manifest) || manifest.config.mediaType !== CACHE_CONFIG) return undefined;
    const config = await documentFrom(source, manifest.config.digest, signal);
    return sharedSteps(manifest, config, (work) => async (lease, own) => {
      const fetched = tried(name, async () => {
        await this.#deps.images.fetchLayer(source, { ...work, lease }, own);
        return true;
      });
      return (await fetched) ?? false;
    });
  }

  /**
   * Calls `hold` for every resolved image. The build needs them until it finishes, even if their tags are removed or
   * moved.
   */
  async hold(hold: (manifestDigest: string) => Promise<void>): Promise<void> {
    const found = await Promise.all(this.#found.values());
    await finishAll(found.map(({ targetDigest }) => hold(targetDigest)));
  }

  /** Returns the stored manifest and configuration of an image that this build has resolved. */
  content(image: Image): Promise<ImageContent> {
    const key = contentKey(image);
    const known = this.#contents.get(key) ?? this.#deps.images.contentByTarget(image.targetDigest);
    this.#contents.set(key, known);
    return known;
  }

  /** Returns the raw configuration document of an image. It is read once per build. */
  document(id: string): Promise<object> {
    const known = this.#documents.get(id) ?? this.#read(id);
    this.#documents.set(id, known);
    return known;
  }

  async #read(id: string): Promise<object> {
    const { configs, content } = this.#deps;
    const bytes = configs.get(id) ?? (await content.document(id));
    configs.set(id, bytes);
    return parseJson(bytes, 'image configuration');
  }

  get(name: ImageName, signal: AbortSignal): Promise<Image> {
    const key = imageKey(name);
    const known = this.#found.get(key);
    if (known !== undefined) return known;
    const finding = this.#find(name, signal);
    this.#found.set(key, finding);
    return finding;
  }

  async #find(name: ImageName, signal: AbortSignal): Promise<Image> {
    const { owner } = this.#request;
    const tagged = withoutDigest(name.reference);
    if (owner !== undefined) {
      // The result of the owner's earlier build is in no registry.
      const own =
        isOwnedBy(owner, tagged) && (await this.#findLocal({ ...name, reference: tagged }));
      if (!own) return this.#pullFor(owner, name, signal);
      await this.#deps.gate.admit({ image: own, name: tagged, omitsHostCredentials: true }, signal);
      return own;
    }
    // A reference with a digest has no newer version, and it can be an image that this host has built.
    const mustPull = this.#request.pull && tagged === name.reference;
    const here = mustPull ? undefined : await this.#findLocal(name);
    const image = here ?? (await this.#pull(name, signal));
    await this.#deps.gate.admit({ image, name: name.reference }, signal);
    return image;
  }

  /** Resolves an image in its registry, because the host's own images can belong to other teams. */
  async #pullFor(
    owner: string,
    { reference, platform }: ImageName,
    signal: AbortSignal,
  ): Promise<Image> {
    const { images, gate } = this.#deps;
    const parsed = parseReference(reference);
    const auth = await this.#request.client.credentials(parsed.domain, signal);
    const { image, digest } = await images.pullBase(reference, owner, { auth, platform, signal });
    // Signatures and policies refer to the image as the registry has it.
    const repoDigests = [`${familiarRepository(parsed)}@${digest}`];
    const published = { ...image, targetDigest: digest, tags: [], repoDigests };
    await gate.admit(
      { image: published, name: reference, auth, omitsHostCredentials: true },
      signal,
    );
    return image;
  }

  async #findLocal({ reference: given, platform }: ImageName): Promise<Image | undefined> {
    const { images } = this.#deps;
    // A mistyped stage name such as "db" must not select the image whose id starts with it.
    const isName = !this.#request.acceptsIdPrefixes && /^[0-9a-f]{1,63}$/.test(given);
    const reference = isName ? `${given}:latest` : given;
    // get() also marks the image as recently used.
    const found = await images.get(reference).catch((error: unknown) => {
      if (isShoalError(error, 'not-found')) return undefined;
      throw error;
    });
    if (found === undefined || platform === '') return found;
    const own = await images.forPlatform(reference, platform);
    if (own !== undefined) this.#contents.set(contentKey(own.image), Promise.resolve(own.content));
    return own?.image;
  }

  async #pull({ reference, platform }: ImageName, signal: AbortSignal): Promise<Image> {
    const { images, clock } = this.#deps;
    const parsed = parseReference(reference);
    const title = `[internal] load metadata for ${normalizedName(parsed)}`;
    const vertex = { id: sha256(`pull ${platform} ${reference}`), inputs: [], name: title };
    const startedMs = clock.now();
    this.#onEvent({ kind: 'vertex', vertex: { ...vertex, startedMs } });
    const onProgress = (line: ImageProgress) => this.#emit(vertex.id, line, startedMs);
    try {
      const auth = await this.#request.client.credentials(parsed.domain, signal);
      const wanted = { ...(auth && { auth }), ...(platform && { platform }) };
      const image = await images.pull(reference, {
        ...wanted,
        keepsFreeSpace: true,
        onProgress,
        signal,
      });
      this.#onEvent({ kind: 'vertex', vertex: { ...vertex, startedMs, completedMs: clock.now() } });
      // For a multi-platform image, pull() returns the host's variant. Look up the requested platform.
      return (await this.#findLocal({ reference, platform })) ?? image;
    } catch (error) {
      const failed = { startedMs, completedMs: clock.now(), error: messageOf(error) };
      this.#onEvent({ kind: 'vertex', vertex: { ...vertex, ...failed } });
      throw error;
    }
  }

  #emit(vertex: string, { id, status, current = 0, total = 0 }: ImageProgress, startedMs: number) {
    if (id === undefined) return;
    const isDone = /complete|exists/i.test(status);
    this.#onEvent({
      kind: 'transfer',
      vertex,
      id,
      name: `${status.toLowerCase()} ${id}`,
      current,
      total,
      startedMs,
      ...(isDone ? { completedMs: this.#deps.clock.now() } : {}),
    });
  }
}

/** The platforms of an index share a target digest, and different manifests can share an id. */
function contentKey({ id, targetDigest }: Image): string {
  return `${id} ${targetDigest}`;
}
