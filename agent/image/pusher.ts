import type { Limiter } from '../../shared/async/limiter.ts';
import { familiarName, normalizedName, parseReference } from '../../shared/docker/reference.ts';
import { ShoalError } from '../../shared/errors.ts';
import { PULLED_LABEL } from '../../shared/labels/names.ts';
import type { ImageNames } from './image-names.ts';
import { compressedImage, compressedManifest } from './io/compressed.ts';
import type { ImageStore } from './io/image-store.ts';
import { sendLayers } from './io/loose-layers.ts';
import { pushImage } from './io/push.ts';
import { PushRepository } from './io/push-repository.ts';
import {
  type Descriptor,
  isIndexDocument,
  type Platform,
  parseManifest,
  parsePlatform,
} from './manifest.ts';
import { mountSources } from './mounts.ts';
import type { Registries } from './registries.ts';
import type { BlobTarget, LayersTarget, LooseLayers } from './source.ts';
import type { ImageProgress, Images, PushedImage } from './types.ts';

type ImagePusherDeps = Readonly<{
  store: ImageStore;
  names: ImageNames;
  registries: Registries;
  platform: Platform;
  uploads: Limiter;
}>;

/** Pushes images and build cache layers to registries. */
export class ImagePusher {
  readonly #store: ImageStore;
  readonly #names: ImageNames;
  readonly #registries: Registries;
  readonly #platform: Platform;
  readonly #uploads: Limiter;

  constructor(deps: ImagePusherDeps) {
    this.#store = deps.store;
    this.#names = deps.names;
    this.#registries = deps.registries;
    this.#platform = deps.platform;
    this.#uploads = deps.uploads;
  }

  async push(reference: string, options: Parameters<Images['push']>[1]): Promise<PushedImage> {
    const { auth, onProgress, signal } = options;
    const wanted = parseReference(reference);
    if (wanted.digest !== undefined) {
      throw new ShoalError('invalid-argument', 'cannot push a digest reference');
    }
    const platform = options.platform && parsePlatform(options.platform, this.#platform);
    const name = normalizedName(wanted);
    const catalog = await this.#names.read();
    const found = catalog.named.find((each) => each.name === name);
    const image = found && catalog.contents.get(found.targetDigest);
    if (image === undefined) {
      throw new ShoalError('not-found', `tag does not exist: ${familiarName(wanted)}`);
    }
    const { content } = this.#store;
    return content.withLease('push', async (lease) => {
      // Add the image to the lease, so that it is not garbage collected if it is removed during the push.
      await content.hold(lease, 'content', image.target.digest);
      const uploads = this.#uploads;
      const work = { lease, uploads, onProgress, signal };
      const sent = found?.pulled ? image : await compressedImage(image, this.#store, work);
      const layers = sent.manifest.layers.map(({ digest }) => digest);
      const mounts = mountSources(wanted, layers, catalog);
      const sources = [...new Set(mounts.values())];
      const reporting = this.#registries.reportingTo(onProgress);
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
        // Point the local image name at the manifest that was pushed to the registry.
        await this.#names.set(name, sent.target, { [PULLED_LABEL]: 'true' }, lease);
      }
      return pushed;
    });
  }

  /** Pushes layers that belong to no image, such as a build cache. */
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
      this.#registries.reportingTo(options.onProgress),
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
}
