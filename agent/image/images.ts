import { Limiter } from '../../shared/async/limiter.ts';
import type { Clock } from '../../shared/clock.ts';
import type { Log } from '../../shared/log.ts';
import type { ContainerdClient } from '../host/containerd/io/containerd.ts';
import type { FreeSpace } from '../host/disk/free-space.ts';
import { ImageArchives } from './archives.ts';
import { ImageCreator } from './creator.ts';
import { DisposableImages } from './disposable.ts';
import { ImageHolds } from './holds.ts';
import { ImageNames } from './image-names.ts';
import { ContentStore } from './io/content.ts';
import { downloadChanged } from './io/download.ts';
import { hostArchitecture } from './io/host.ts';
import { ImageStore, type LayerWork } from './io/image-store.ts';
import { fetchLayer } from './io/loose-layers.ts';
import type { RegistryOptions } from './io/registry-host.ts';
import { LocalImages } from './local-images.ts';
import { type Platform, toOci } from './manifest.ts';
import { HostImages } from './peers/host-images.ts';
import type { SharedImages } from './peers/types.ts';
import { ImagePuller } from './puller.ts';
import { ImagePusher } from './pusher.ts';
import { Registries } from './registries.ts';
import type { ImageSource } from './source.ts';
import { SpareCopies } from './spare-copies.ts';
import { ImageTagger } from './tagger.ts';
import { Transfers } from './transfers.ts';
import type { Images, UrlVersion } from './types.ts';
import { ImageUnpacker } from './unpacker.ts';
import { ImageUploads } from './uploads.ts';

export type ImagesOptions = Readonly<{
  client: ContainerdClient;
  /** Must match the runtime's snapshotter. Defaults to `overlayfs`. */
  snapshotter?: string;
  registries?: RegistryOptions;
  /** Maximum number of concurrent layer downloads across all pulls. If unset, each pull has its own small limit. */
  maxDownloads?: number | undefined;
  /** Maximum number of concurrent layer uploads across all pushes. Defaults to 5, as in Docker. */
  maxUploads?: number | undefined;
  space: FreeSpace;
  clock: Clock;
  log: Log;
}>;

/**
 * Manages this host's images using containerd's content store, snapshots and image names. This class only assembles
 * the components and delegates to them. Their methods have the documentation.
 */
export class ContainerdImages implements Images {
  /** The interface for serving images to other nodes. */
  readonly shared: SharedImages;
  readonly holds: ImageHolds;
  readonly disposable: DisposableImages;
  readonly spare: SpareCopies;
  readonly #store: ImageStore;
  readonly #registryOptions: RegistryOptions;
  readonly #local: LocalImages;
  readonly #puller: ImagePuller;
  readonly #pusher: ImagePusher;
  readonly #registries: Registries;
  readonly #archives: ImageArchives;
  readonly #uploads: ImageUploads;
  readonly #creator: ImageCreator;
  readonly #tagger: ImageTagger;

  constructor(options: ImagesOptions) {
    const { client, snapshotter = 'overlayfs', maxDownloads, maxUploads = 5, clock, log } = options;
    const platform: Platform = { os: 'linux', architecture: toOci(hostArchitecture()) };
    const content = new ContentStore(client);
    const store = new ImageStore(client, content, { snapshotter, platform, space: options.space });
    const names = new ImageNames({ store, clock, log });
    const local = new LocalImages({ store, names, platform, clock });
    const common = { store, names, local, platform, clock, log };
    this.#registryOptions = { ...options.registries, throttling: { clock } };
    const registries = new Registries({ ...common, options: this.#registryOptions });
    const unpacker = new ImageUnpacker(common);
    const transfers = new Transfers();
    const downloads = maxDownloads === undefined ? undefined : new Limiter(maxDownloads);
    this.shared = new HostImages(content, transfers, (name) => local.named(name));
    this.holds = new ImageHolds(common);
    const disposable = new DisposableImages({ ...common, holds: this.holds, unpacker });
    this.disposable = disposable;
    this.spare = new SpareCopies({ ...common, holds: this.holds, unpacker });
    this.#store = store;
    this.#local = local;
    this.#registries = registries;
    this.#puller = new ImagePuller({
      ...common,
      registries,
      unpacker,
      transfers,
      downloads,
      space: options.space,
    });
    this.#pusher = new ImagePusher({ ...common, registries, uploads: new Limiter(maxUploads) });
    this.#archives = new ImageArchives(common);
    this.#uploads = new ImageUploads({ ...common, registries, disposable });
    this.#creator = new ImageCreator({ ...common, client, disposable });
    this.#tagger = new ImageTagger({ ...common, unpacker });
  }

  list() {
    return this.#local.list();
  }

  get(...args: Parameters<LocalImages['get']>) {
    return this.#local.get(...args);
  }

  lastUsedAtMs(...args: Parameters<LocalImages['lastUsedAtMs']>) {
    return this.#local.lastUsedAtMs(...args);
  }

  named(...args: Parameters<LocalImages['named']>) {
    return this.#local.named(...args);
  }

  isUnpublished(digest: string) {
    return this.holds.isUnpublished(digest);
  }

  submitted(digests: readonly string[]) {
    return this.disposable.submitted(digests);
  }

  index(...args: Parameters<LocalImages['index']>) {
    return this.#local.index(...args);
  }

  forPlatform(...args: Parameters<LocalImages['forPlatform']>) {
    return this.#local.forPlatform(...args);
  }

  content(...args: Parameters<LocalImages['content']>) {
    return this.#local.content(...args);
  }

  contentByTarget(...args: Parameters<LocalImages['contentByTarget']>) {
    return this.#local.contentByTarget(...args);
  }

  findTagged(...args: Parameters<LocalImages['findTagged']>) {
    return this.#local.findTagged(...args);
  }

  findManifest(...args: Parameters<LocalImages['findManifest']>) {
    return this.#local.findManifest(...args);
  }

  ensure(...args: Parameters<ImagePuller['ensure']>) {
    return this.#puller.ensure(...args);
  }

  ensureSpare(...args: Parameters<ImagePuller['ensureSpare']>) {
    return this.#puller.ensureSpare(...args);
  }

  pull(...args: Parameters<ImagePuller['pull']>) {
    return this.#puller.pull(...args);
  }

  push(...args: Parameters<ImagePusher['push']>) {
    return this.#pusher.push(...args);
  }

  sendLayers(...args: Parameters<ImagePusher['sendLayers']>) {
    return this.#pusher.sendLayers(...args);
  }

  compressed(...args: Parameters<ImagePusher['compressed']>) {
    return this.#pusher.compressed(...args);
  }

  source(...args: Parameters<Registries['source']>) {
    return this.#registries.source(...args);
  }

  search(...args: Parameters<Registries['search']>) {
    return this.#registries.search(...args);
  }

  tags(...args: Parameters<Registries['tags']>) {
    return this.#registries.tags(...args);
  }

  login(...args: Parameters<Registries['login']>) {
    return this.#registries.login(...args);
  }

  resolve(...args: Parameters<Registries['resolve']>) {
    return this.#registries.resolve(...args);
  }

  newerDigest(...args: Parameters<Registries['newerDigest']>) {
    return this.#registries.newerDigest(...args);
  }

  declaredVolumes(...args: Parameters<Registries['declaredVolumes']>) {
    return this.#registries.declaredVolumes(...args);
  }

  load(...args: Parameters<ImageArchives['load']>) {
    return this.#archives.load(...args);
  }

  save(...args: Parameters<ImageArchives['save']>) {
    return this.#archives.save(...args);
  }

  missingLayers(...args: Parameters<ImageUploads['missingLayers']>) {
    return this.#uploads.missingLayers(...args);
  }

  upload(...args: Parameters<ImageUploads['upload']>) {
    return this.#uploads.upload(...args);
  }

  pullBase(...args: Parameters<ImageUploads['pullBase']>) {
    return this.#uploads.pullBase(...args);
  }

  import(...args: Parameters<ImageCreator['import']>) {
    return this.#creator.import(...args);
  }

  commit(...args: Parameters<ImageCreator['commit']>) {
    return this.#creator.commit(...args);
  }

  add(...args: Parameters<ImageCreator['add']>) {
    return this.#creator.add(...args);
  }

  tag(...args: Parameters<ImageTagger['tag']>) {
    return this.#tagger.tag(...args);
  }

  remove(...args: Parameters<ImageTagger['remove']>) {
    return this.holds.whileStable(() => this.#tagger.remove(...args));
  }

  fetchLayer(from: ImageSource, work: LayerWork, signal: AbortSignal): Promise<void> {
    return fetchLayer(from, this.#store, work, signal);
  }

  async *download(url: string, signal: AbortSignal): AsyncGenerator<Uint8Array, void, void> {
    const found = await this.downloadChanged(url, {}, signal);
    if (found !== undefined) yield* found.data;
  }

  downloadChanged(url: string, version: UrlVersion, signal: AbortSignal) {
    return downloadChanged(url, version, this.#registryOptions, signal);
  }
}
