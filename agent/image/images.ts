import type { Clock } from '../../shared/clock.ts';
import { isShoalError, messageOf, ShoalError } from '../../shared/errors.ts';
import { PULLED_LABEL } from '../../shared/labels/names.ts';
import { Limiter } from '../../shared/limiter.ts';
import type { Log } from '../../shared/log.ts';
import { digestOfName } from '../../shared/model/image/image-digest.ts';
import type { ContainerdClient } from '../host/containerd/io/containerd.ts';
import { bodyOf, HttpClient } from '../host/http/io/http.ts';
import { NO_PROXIES } from '../host/http/proxy.ts';
import {
  danglingName,
  findImage,
  isMadeHere,
  type NamedImage,
  namesOf,
  noSuchImage,
  planRemoval,
  savedNames,
} from './catalog.ts';
import type { FoundImage } from './found-image.ts';
import { configLabels } from './gc-labels.ts';
import { type Catalog, ImageNames } from './image-names.ts';
import { commitContainer } from './io/commit.ts';
import { compressedImage, compressedManifest } from './io/compressed.ts';
import { ContentStore } from './io/content.ts';
import { hostArchitecture } from './io/host.ts';
import { type ImageContent, ImageStore, type LayerWork } from './io/image-store.ts';
import { importRootfs } from './io/import.ts';
import { loadArchive } from './io/load.ts';
import { fetchLayer, sendLayers } from './io/loose-layers.ts';
import { pullImage } from './io/pull.ts';
import { completeImages, pushImage } from './io/push.ts';
import { PushRepository } from './io/push-repository.ts';
import { login, Repository } from './io/registry.ts';
import type { RegistryOptions } from './io/registry-host.ts';
import { saveArchive } from './io/save.ts';
import { searchRegistry } from './io/search.ts';
import {
  type Descriptor,
  isIndex,
  isIndexDocument,
  type Platform,
  parseConfig,
  parseManifest,
  parsePlatform,
  toOci,
} from './manifest.ts';
import { mountSources } from './mounts.ts';
import { ClusterSource } from './peers/cluster-source.ts';
import { HostImages } from './peers/host-images.ts';
import type { ImageNeighbours, SharedImages } from './peers/types.ts';
import {
  familiarFull,
  familiarName,
  loginDomain,
  normalisedName,
  parseReference,
  type Reference,
} from './reference.ts';
import { SharedWork } from './shared-work.ts';
import type { BlobTarget, ImageSource, LayersTarget, LooseLayers } from './source.ts';
import { Transits } from './transits.ts';
import type {
  CommitOptions,
  DownloadedUrl,
  FoundRepository,
  Image,
  ImageIndex,
  ImageProgress,
  Images,
  PushedImage,
  RegistryAuth,
  RemovedImage,
  UrlVersion,
} from './types.ts';
import { matchesPlatform, noSuchPlatform, platformText } from './variants.ts';

export type ImagesOptions = Readonly<{
  client: ContainerdClient;
  /** Must match the runtime's snapshotter. Defaults to `overlayfs`. */
  snapshotter?: string;
  registries?: RegistryOptions;
  /** Maximum number of concurrent layer downloads across all pulls. If unset, each pull has its own small limit. */
  maxDownloads?: number | undefined;
  /** Maximum number of concurrent layer uploads across all pushes. Defaults to 5, as in Docker. */
  maxUploads?: number | undefined;
  clock: Clock;
  log: Log;
}>;

const MAX_ASKED = 4_096;
/** Maximum delay that updating a tag adds to the start of a task. */
const CONFIRM_TAG_MS = 3_000;

/** Manages this host's images using containerd's content store, snapshots and image names. */
export class ContainerdImages implements Images {
  readonly #client: ContainerdClient;
  readonly #store: ImageStore;
  readonly #names: ImageNames;
  readonly #registries: RegistryOptions;
  readonly #downloads: Limiter | undefined;
  readonly #uploads: Limiter;
  readonly #platform: Platform;
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #pulls = new SharedWork<Image>();
  readonly #asked = new Map<string, number>();
  readonly #transits = new Transits();
  readonly #shared: SharedImages;
  /** Ids of the images that are known to be unpacked. */
  readonly #unpacked = new Set<string>();

  constructor(options: ImagesOptions) {
    const { client, snapshotter = 'overlayfs', registries = {}, clock, log } = options;
    const { maxDownloads, maxUploads = 5 } = options;
    this.#uploads = new Limiter(maxUploads);
    this.#client = client;
    this.#downloads = maxDownloads === undefined ? undefined : new Limiter(maxDownloads);
    this.#platform = { os: 'linux', architecture: toOci(hostArchitecture()) };
    const content = new ContentStore(client);
    this.#store = new ImageStore(client, content, { snapshotter, platform: this.#platform });
    this.#names = new ImageNames({ store: this.#store, clock, log });
    this.#shared = new HostImages(content, this.#transits, (name) => this.named(name));
    this.#registries = { ...registries, throttling: { clock } };
    this.#clock = clock;
    this.#log = log;
  }

  async list(): Promise<readonly Image[]> {
    const { named, contents } = await this.#names.read();
    const byId = new Map([...contents.values()].map((content) => [content.id, content]));
    return [...byId.values()].map((content) => imageOf(content, named));
  }

  async get(nameOrId: string): Promise<Image> {
    const catalog = await this.#names.read();
    const found = findImage(nameOrId, catalog.named);
    if (found === undefined) throw noSuchImage(nameOrId);
    this.#asked.delete(found.imageId);
    this.#asked.set(found.imageId, this.#clock.now());
    const [oldest] = this.#asked.keys();
    if (this.#asked.size > MAX_ASKED && oldest !== undefined) this.#asked.delete(oldest);
    return this.#image(found, catalog);
  }

  /** Returns when `get` or `ensure` last returned the image, or undefined if neither has since the daemon started. */
  askedAtMs(imageId: string): number | undefined {
    return this.#asked.get(imageId);
  }

  async ensure(
    reference: string,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
    neighbours?: ImageNeighbours,
  ): Promise<Image> {
    const here = await this.get(reference).catch((error) => {
      if (isShoalError(error, 'not-found')) return undefined;
      throw error;
    });
    if (here !== undefined) {
      await this.#unpack(here, signal);
      return here;
    }
    if (isId(reference)) throw noSuchImage(reference);
    const name = normalisedName(parseReference(reference));
    try {
      return await this.#pulls.run(
        name,
        (shared) =>
          this.#pull(reference, {
            auth,
            onProgress: () => undefined,
            signal: shared,
            neighbours,
          }),
        signal,
      );
    } catch (error) {
      if (!isShoalError(error) || signal.aborted) throw error;
      this.#log.warn('image: pull failed', { image: reference, error: error.message });
      const missing = noSuchImage(reference, error);
      // If other nodes were queried, keep the detailed message, which includes the result of that search.
      const wasShared = neighbours !== undefined && digestOfName(reference) !== undefined;
      if (error.code === 'not-found' && !wasShared) throw missing;
      throw new ShoalError(error.code, `${missing.message} (${error.message})`, { cause: error });
    }
  }

  async named(name: string): Promise<FoundImage | undefined> {
    const { named, contents } = await this.#names.read();
    const wanted = /^sha256:/.test(name) ? undefined : normalisedName(parseReference(name));
    const found =
      named.find((each) => each.name === wanted) ??
      named.find(({ targetDigest }) => targetDigest === (digestOfName(name) ?? name));
    const content = found && contents.get(found.targetDigest);
    if (content === undefined) return undefined;
    const { digest, mediaType, size: sizeBytes } = content.target;
    const { architecture, os, createdAt } = content.document.image;
    const isPulled = found?.pulled === true;
    return { digest, mediaType, sizeBytes, architecture, os, createdAt, isPulled };
  }

  async index(nameOrId: string): Promise<ImageIndex | undefined> {
    const { target } = await this.content(nameOrId);
    if (!isIndex(target.mediaType)) return undefined;
    const { content } = this.#store;
    const index = parseManifest(await content.document(target.digest));
    if (!isIndexDocument(index)) return undefined;
    const { named } = await this.#names.read();
    const complete = await completeImages(content, index);
    const variants = index.manifests.map(async (descriptor) => {
      const manifest = complete.find((each) => each.descriptor === descriptor)?.manifest;
      const blobs = manifest && [descriptor, manifest.config, ...manifest.layers];
      const isImage = manifest !== undefined && descriptor.platform?.os !== 'unknown';
      const own = isImage ? await this.#store.describe(descriptor) : undefined;
      const contentBytes = blobs?.reduce((sum, { size }) => sum + size, 0);
      return { descriptor, contentBytes, image: own && imageOf(own, named) };
    });
    const { mediaType, digest, size } = target;
    return { descriptor: { mediaType, digest, size }, variants: await Promise.all(variants) };
  }

  /** Returns the single manifest that `target` has for a platform, or undefined if it has none. */
  async #only(target: Descriptor, platform: Platform): Promise<ImageContent | undefined> {
    const { content } = this.#store;
    const document = parseManifest(await content.document(target.digest));
    const manifests = isIndexDocument(document)
      ? (await completeImages(content, document)).map(({ descriptor }) => descriptor)
      : [target];
    for (const manifest of manifests) {
      const own = await this.#store.describe(manifest);
      if (own !== undefined && matchesPlatform(own.document.image, platform)) return own;
    }
    return undefined;
  }

  /** The interface for serving images to other nodes. */
  get shared(): SharedImages {
    return this.#shared;
  }

  pull(reference: string, options: Parameters<Images['pull']>[1]): Promise<Image> {
    return this.#pull(reference, options);
  }

  async push(reference: string, options: Parameters<Images['push']>[1]): Promise<PushedImage> {
    const { auth, onProgress, signal } = options;
    const wanted = parseReference(reference);
    if (wanted.digest !== undefined) {
      throw new ShoalError('invalid-argument', 'cannot push a digest reference');
    }
    const platform = options.platform && parsePlatform(options.platform, this.#platform);
    const name = normalisedName(wanted);
    const catalog = await this.#names.read();
    const found = catalog.named.find((each) => each.name === name);
    const image = found && catalog.contents.get(found.targetDigest);
    if (image === undefined) {
      throw new ShoalError('not-found', `tag does not exist: ${familiarName(wanted)}`);
    }
    const { content } = this.#store;
    return content.withLease('push', async (lease) => {
      // Hold the image in case it is removed during the push.
      await content.hold(lease, 'content', image.target.digest);
      const uploads = this.#uploads;
      const work = { lease, uploads, onProgress, signal };
      const sent = found?.pulled ? image : await compressedImage(image, this.#store, work);
      const layers = sent.manifest.layers.map(({ digest }) => digest);
      const mounts = mountSources(wanted, layers, catalog);
      const sources = [...new Set(mounts.values())];
      const reporting = this.#reportingTo(onProgress);
      const { credentials: _, ...anonymous } = reporting;
      const registries = options.isInsecure
        ? { ...anonymous, insecure: [wanted.domain] }
        : reporting;
      const repository = await PushRepository.open(wanted, sources, auth, registries);
      const pushed = await pushImage(repository, content, sent, {
        tag: options.byDigest ? undefined : (wanted.tag ?? 'latest'),
        platform: platform || undefined,
        mounts,
        uploads,
        onProgress,
        signal,
      });
      this.#names.changed();
      const now = (await this.#names.read()).named.find((each) => each.name === name);
      const isSame =
        now?.targetDigest === image.target.digest && pushed.digest === sent.target.digest;
      if (isSame && !options.byDigest && !(now.pulled && sent === image)) {
        // Point the name at the manifest that the registry has.
        await this.#names.set(name, sent.target, { [PULLED_LABEL]: 'true' }, lease);
      }
      return pushed;
    });
  }

  /** Opens a repository for callers that fetch individual manifests and layers. */
  source(reference: string, auth: RegistryAuth | undefined): ImageSource {
    return new Repository(parseReference(reference), auth, this.#registries);
  }

  /** Pushes layers that belong to no image. */
  async sendLayers(
    loose: LooseLayers,
    to: LayersTarget,
    options: Readonly<{ onProgress: (line: ImageProgress) => void; signal: AbortSignal }>,
  ): Promise<Descriptor> {
    const send = (target: BlobTarget, tag: string) =>
      this.#store.content.withLease('push', (lease) => {
        const work = { ...options, lease, uploads: this.#uploads };
        return sendLayers(target, this.#store, loose, tag, work);
      });
    if (!('reference' in to)) return send(to, 'latest');
    const reference = parseReference(to.reference);
    const repository = await PushRepository.open(
      reference,
      [],
      to.auth,
      this.#reportingTo(options.onProgress),
    );
    return send(repository, reference.tag ?? 'latest');
  }

  /** Compresses the layers of a locally created image and returns the manifest that a registry would receive. */
  async compressed(manifest: Descriptor, lease: string, signal: AbortSignal): Promise<Descriptor> {
    const document = parseManifest(await this.#store.content.document(manifest.digest));
    if (isIndexDocument(document)) return manifest;
    const work = { lease, uploads: this.#uploads, onProgress: () => undefined, signal };
    return (await compressedManifest(manifest, document, this.#store, work)).descriptor;
  }

  fetchLayer(from: ImageSource, work: LayerWork, signal: AbortSignal): Promise<void> {
    return fetchLayer(from, this.#store, work, signal);
  }

  search(
    term: string,
    limit: number,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
  ): Promise<readonly FoundRepository[]> {
    return searchRegistry(term, limit, auth, this.#registries, signal);
  }

  load(
    tar: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
    only?: Platform,
  ): Promise<readonly string[]> {
    return this.#store.content.withLease('load', async (lease) => {
      const options = {
        lease,
        platform: only ?? this.#platform,
        prefersLayout: Boolean(only),
        repairs: true,
        signal,
      };
      const loaded = [];
      for (const image of await loadArchive(tar, this.#store, options)) {
        const own = only ? await this.#only(image.target, only) : image;
        if (own !== undefined) loaded.push({ ...image, target: own.target, id: own.id });
      }
      if (only !== undefined && loaded.length === 0) {
        throw new ShoalError('not-found', `the archive has no image for ${platformText(only)}`);
      }
      // Parse all names first, so that an archive with an invalid name tags nothing.
      const named = loaded.map((image) => ({ ...image, names: image.names.map(parseReference) }));
      const told: string[] = [];
      for (const { target, names, id } of named) {
        for (const reference of names) {
          await this.#names.set(normalisedName(reference), target, {}, lease);
          told.push(familiarName(reference));
        }
        if (names.length > 0) continue;
        await this.#names.set(danglingName(target.digest), target, {}, lease);
        told.push(id);
      }
      return told;
    });
  }

  async import(
    tar: AsyncIterable<Uint8Array>,
    options: Parameters<Images['import']>[1],
  ): Promise<Image> {
    const { reference } = options;
    const wanted = reference === undefined ? undefined : normalisedName(parseReference(reference));
    const platform = parsePlatform(options.platform, this.#platform);
    const target = await this.#store.content.withLease('import', async (lease) => {
      const nowMs = this.#clock.now();
      const made = await importRootfs(tar, this.#store, { ...options, lease, platform, nowMs });
      await this.#names.set(wanted ?? danglingName(made.digest), made, {}, lease);
      return made;
    });
    return this.#byTarget(target);
  }

  async commit(options: CommitOptions): Promise<Image> {
    const { reference, imageId } = options;
    const wanted = reference === undefined ? undefined : normalisedName(parseReference(reference));
    const { named, contents } = await this.#names.read();
    const found = findImage(imageId, named);
    const parent = found && contents.get(found.targetDigest);
    if (parent === undefined) throw noSuchImage(imageId);
    const target = await this.#store.content.withLease('commit', async (lease) => {
      const nowMs = this.#clock.now();
      const client = this.#client;
      const made = await commitContainer(parent, this.#store, { ...options, client, lease, nowMs });
      await this.#names.set(wanted ?? danglingName(made.digest), made, {}, lease);
      return made;
    });
    return this.#byTarget(target);
  }

  /** Returns the image that a name refers to for a platform, or undefined if that platform is not available locally. */
  async forPlatform(
    name: string,
    wanted: string,
  ): Promise<Readonly<{ image: Image; content: ImageContent }> | undefined> {
    const { named, contents } = await this.#names.read();
    const found = findImage(name, named);
    const whole = found && contents.get(found.targetDigest);
    if (whole === undefined) return undefined;
    const platform = parsePlatform(wanted, this.#platform);
    const own = await this.#store.describeFor(whole.target, platform);
    const { os, architecture } = own?.document.image ?? {};
    if (own === undefined || os !== platform.os || architecture !== platform.architecture) {
      return undefined;
    }
    return { image: imageOf(own, named), content: own };
  }

  /** Returns the stored manifest, configuration and layer information of an image. */
  async content(nameOrId: string): Promise<ImageContent> {
    const { named, contents } = await this.#names.read();
    const found = findImage(nameOrId, named);
    const content = found && contents.get(found.targetDigest);
    if (content === undefined) throw noSuchImage(nameOrId);
    return content;
  }

  /** Returns the image with this id if all of the references already point to it. */
  async namedSo(references: readonly string[], imageId: string): Promise<Image | undefined> {
    const catalog = await this.#names.read();
    const wanted = references.map((reference) => normalisedName(parseReference(reference)));
    const own = catalog.named.filter((each) => each.imageId === imageId);
    const [first] = own;
    if (first === undefined || !wanted.every((name) => own.some((each) => each.name === name))) {
      return undefined;
    }
    return this.#image(first, catalog);
  }

  /**
   * Calls `make` to write an image to the store under a lease, then tags it. Without references, the image is kept as a
   * dangling image.
   */
  async add(
    references: readonly string[],
    make: (store: ImageStore, lease: string) => Promise<Descriptor>,
  ): Promise<Image> {
    const wanted = references.map((reference) => normalisedName(parseReference(reference)));
    const target = await this.#store.content.withLease('build', async (lease) => {
      const made = await make(this.#store, lease);
      for (const name of wanted) await this.#names.set(name, made, {}, lease);
      if (wanted.length > 0) return made;
      const { named } = await this.#names.read();
      if (!named.some(({ targetDigest }) => targetDigest === made.digest)) {
        await this.#names.set(danglingName(made.digest), made, {}, lease);
      }
      return made;
    });
    if (wanted.length > 0) await this.#names.dropDangling(target.digest);
    return this.#byTarget(target);
  }

  async *download(url: string, signal: AbortSignal): AsyncGenerator<Uint8Array, void, void> {
    const found = await this.downloadChanged(url, {}, signal);
    if (found !== undefined) yield* found.data;
  }

  /**
   * Makes a conditional request with the validators of an earlier response. Returns undefined if the content has not
   * changed.
   */
  async downloadChanged(
    url: string,
    { etag, lastModified }: UrlVersion,
    signal: AbortSignal,
  ): Promise<DownloadedUrl | undefined> {
    if (!URL.canParse(url)) throw new ShoalError('invalid-argument', `"${url}" is not a URL`);
    const { proxies = NO_PROXIES } = this.#registries;
    const headers = {
      ...(etag && { 'if-none-match': etag }),
      ...(lastModified && { 'if-modified-since': lastModified }),
    };
    const response = await new HttpClient({ proxies }).fetch(url, { headers, signal });
    const isAsked = Object.keys(headers).length > 0;
    if (response.status === 304 && isAsked) {
      response.body.resume();
      return undefined;
    }
    if (response.status !== 200) {
      response.body.resume();
      throw new ShoalError('unavailable', `Get "${response.url}": HTTP status ${response.status}`);
    }
    const { etag: newEtag, 'last-modified': modified } = response.headers;
    const version = {
      ...(newEtag && { etag: newEtag }),
      ...(modified && { lastModified: modified }),
    };
    return { version, data: bodyOf(response) };
  }

  async *save(
    names: readonly string[],
    signal: AbortSignal,
    tags?: readonly string[],
    platform?: Platform,
  ): AsyncGenerator<Uint8Array, void, void> {
    const catalog = await this.#names.read();
    const chosen = new Map<string, { image: ImageContent; names: Set<string> }>();
    for (const { found, tag } of names.flatMap((name) => savedNames(name, catalog.named))) {
      const whole = catalog.contents.get(found.targetDigest);
      if (whole === undefined) throw noSuchImage(found.name);
      const own = platform && (await this.#only(whole.target, platform));
      if (platform && own === undefined) throw noSuchPlatform(tag ?? whole.id, platform);
      const image = own ?? whole;
      const item = chosen.get(image.id) ?? { image, names: new Set<string>() };
      chosen.set(image.id, item);
      if (tag !== undefined) item.names.add(tag);
    }
    const images = [...chosen.values()].map((item) => ({
      image: item.image,
      names: tags ?? [...item.names],
    }));
    yield* saveArchive(images, this.#store, signal);
  }

  async tag(source: string, reference: string): Promise<void> {
    const parsed = parseReference(reference);
    if (parsed.digest !== undefined) {
      throw new ShoalError('invalid-argument', 'refusing to create a tag with a digest reference');
    }
    const { named, contents } = await this.#names.read();
    const found = findImage(source, named);
    const content = found && contents.get(found.targetDigest);
    if (content === undefined) throw noSuchImage(source);
    await this.#names.set(normalisedName(parsed), content.target, {});
    await this.#names.dropDangling(content.target.digest);
  }

  async remove(
    name: string,
    options: Parameters<Images['remove']>[1],
  ): Promise<readonly RemovedImage[]> {
    const catalog = await this.#names.read();
    const found = findImage(name, catalog.named);
    if (found === undefined) throw noSuchImage(name);
    const content = catalog.contents.get(found.targetDigest);
    const container = options.inUse(found.imageId);
    const { force } = options;
    const plan = planRemoval(name, found, catalog.named, { force, container });
    const told: RemovedImage[] = plan.untagged.map((untagged) => ({ untagged }));
    if (plan.keepDangling && content !== undefined) {
      await this.#names.set(danglingName(content.target.digest), content.target, {});
    }
    for (const [index, each] of plan.names.entries()) {
      // The last removal waits for garbage collection, so that only layers that are really gone are reported as
      // deleted.
      await this.#store.removeName(each, plan.deletes && index === plan.names.length - 1);
    }
    this.#names.changed();
    if (!plan.deletes || content === undefined) return told;
    this.#store.forget(content.target.digest);
    this.#unpacked.delete(content.id);
    told.push({ deleted: content.id });
    for (const layer of [...content.chainIds].reverse()) {
      if (!(await this.#store.hasSnapshot(layer))) told.push({ deleted: layer });
    }
    return told;
  }

  tags(
    repository: string,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
  ): Promise<readonly string[]> {
    return new Repository(parseReference(repository), auth, this.#registries).tags(signal);
  }

  login(address: string, auth: RegistryAuth, signal: AbortSignal): Promise<boolean> {
    return login(loginDomain(address), auth, this.#registries, signal);
  }

  async resolve(
    reference: string,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
  ): ReturnType<Images['resolve']> {
    const repository = await this.#repository(parseReference(reference), auth, this.#registries);
    const { descriptor, bytes } = await repository.top(signal);
    const document = parseManifest(bytes);
    const platforms = isIndexDocument(document)
      ? document.manifests.flatMap(({ platform }) =>
          platform === undefined ? [] : [{ architecture: platform.architecture, os: platform.os }],
        )
      : [parseConfig(await repository.document(document.config.digest, signal)).image].map(
          ({ architecture, os }) => ({ architecture, os }),
        );
    const { mediaType, digest, size } = descriptor;
    return { mediaType, digest, sizeBytes: size, platforms };
  }

  async #pull(
    raw: string,
    options: Readonly<{
      auth?: RegistryAuth | undefined;
      platform?: string | undefined;
      onProgress: (line: ImageProgress) => void;
      signal: AbortSignal;
      neighbours?: ImageNeighbours | undefined;
    }>,
  ): Promise<Image> {
    const reference = parseReference(raw);
    const name = normalisedName(reference);
    const { onProgress, signal, auth, neighbours } = options;
    const { digest } = reference;
    const platform = parsePlatform(options.platform, this.#platform);
    const tag = reference.digest ?? reference.tag ?? 'latest';
    const before = (await this.#names.read()).named.find((each) => each.name === name);
    let isUnchanged = false;
    const onFound = (found: string) => {
      isUnchanged = found === before?.targetDigest;
      onProgress({ id: tag, status: `Pulling from ${reference.path}` });
    };
    // Docker lists no layers for an image that is up to date.
    const onLayer = (line: ImageProgress) => {
      if (!isUnchanged || line.status !== 'Already exists') onProgress(line);
    };
    const target = await this.#store.content.withLease('pull', async (lease) => {
      const registry = await this.#repository(reference, auth, this.#reportingTo(onProgress));
      const work = {
        lease,
        platform,
        downloads: this.#downloads,
        onFound,
        onProgress: onLayer,
        signal,
      };
      const clock = this.#clock;
      const pulled =
        digest === undefined
          ? await pullImage(registry, this.#store, work)
          : await this.#transits.during(digest, (transit) => {
              const source =
                neighbours === undefined
                  ? registry
                  : new ClusterSource({ digest, neighbours, registry, transit, clock });
              return pullImage(source, this.#store, { ...work, transit });
            });
      // The cache may hold a different platform of the same index.
      this.#store.forget(pulled.target.digest);
      await this.#names.set(name, pulled.target, { [PULLED_LABEL]: 'true' }, lease);
      if (neighbours !== undefined)
        await this.#updateTag(reference, registry, pulled.target, signal);
      return pulled.target;
    });
    await this.#names.dropDangling(target.digest);
    const image = await this.#byTarget(target);
    const same = before?.targetDigest === target.digest;
    onProgress({ status: `Digest: ${target.digest}` });
    onProgress({
      status: `Status: ${same ? 'Image is up to date' : 'Downloaded newer image'} for ${familiarFull(reference)}`,
    });
    return image;
  }

  /**
   * Gives the image of a task its tag as well, as a pull of the bare tag would, if the registry confirms the tag. An image that
   * was built or loaded here keeps its name.
   */
  async #updateTag(
    reference: Reference,
    registry: Repository,
    target: Descriptor,
    signal: AbortSignal,
  ): Promise<void> {
    const name = normalisedName({ ...reference, digest: undefined });
    const limited = AbortSignal.any([signal, AbortSignal.timeout(CONFIRM_TAG_MS)]);
    const isCurrent = await registry.confirmsTag(limited).catch((error: unknown) => {
      this.#log.debug('image: cannot confirm a tag', { image: name, error: messageOf(error) });
      return false;
    });
    if (!isCurrent || (await this.named(name))?.isPulled === false) return;
    await this.#names.set(name, target, { [PULLED_LABEL]: 'true' });
  }

  /** Opens a repository. If this host has none of its images, a HEAD request would only cost time and is omitted. */
  async #repository(
    reference: Reference,
    auth: RegistryAuth | undefined,
    options: RegistryOptions,
  ): Promise<Repository> {
    const { named } = await this.#names.read();
    const prefixes = [':', '@'].map((mark) => `${reference.domain}/${reference.path}${mark}`);
    const isKnown = named.some(({ name }) => prefixes.some((prefix) => name.startsWith(prefix)));
    const stored = (digest: string) =>
      this.#store.content.document(digest).catch((error: unknown) => {
        if (isShoalError(error, 'not-found')) return undefined;
        throw error;
      });
    return new Repository(reference, auth, options, isKnown ? stored : undefined);
  }

  #reportingTo(onProgress: (line: ImageProgress) => void): RegistryOptions {
    return { ...this.#registries, throttling: { clock: this.#clock, onProgress } };
  }

  /** Unpacks an image if necessary. An image added by another containerd client may have no snapshots. */
  async #unpack(image: Image, signal: AbortSignal): Promise<void> {
    if (this.#unpacked.has(image.id)) return;
    const { contents } = await this.#names.read();
    const content = contents.get(image.targetDigest);
    if (content === undefined) throw noSuchImage(image.id);
    if (image.chainId !== '' && !(await this.#store.hasSnapshot(image.chainId))) {
      const { manifest, document } = content;
      await this.#store.content.withLease('unpack', async (lease) => {
        await this.#store.unpack(manifest, document.diffIds, lease, signal);
        const labels = configLabels(this.#store.snapshotter, image.chainId);
        await this.#store.content.label(image.id, labels);
      });
      this.#store.forget(image.targetDigest);
      this.#names.changed();
    }
    this.#unpacked.add(image.id);
  }

  async #byTarget(target: Descriptor): Promise<Image> {
    const catalog = await this.#names.read();
    const found = catalog.named.find(({ targetDigest }) => targetDigest === target.digest);
    if (found === undefined) throw noSuchImage(target.digest);
    return this.#image(found, catalog);
  }

  #image(found: NamedImage, { named, contents }: Catalog): Image {
    const content = contents.get(found.targetDigest);
    if (content === undefined) throw noSuchImage(found.name);
    return imageOf(content, named);
  }
}

function imageOf(content: ImageContent, named: readonly NamedImage[]): Image {
  const { parent } = content.document;
  return {
    id: content.id,
    // The parent may have been removed, or may only exist on another host.
    ...(named.some(({ imageId }) => imageId === parent) && { parent }),
    ...namesOf(content.id, named),
    isMadeHere: isMadeHere(content.id, named),
    ...content.document.image,
    sizeBytes: content.layerBytes.reduce((sum, bytes) => sum + bytes, 0),
    layerBytes: content.layerBytes,
    diffIds: content.document.diffIds,
    chainId: content.chainIds.at(-1) ?? '',
    targetDigest: content.target.digest,
  };
}

function isId(text: string): boolean {
  return /^(sha256:)?[0-9a-f]{64}$/.test(text);
}
