import { familiarName, normalizedName, parseReference } from '../../shared/docker/reference.ts';
import { ShoalError } from '../../shared/errors.ts';
import { danglingName, noSuchImage, savedNames } from './catalog.ts';
import type { ImageNames } from './image-names.ts';
import type { ImageContent, ImageStore } from './io/image-store.ts';
import { loadArchive } from './io/load.ts';
import { saveArchive } from './io/save.ts';
import type { LocalImages } from './local-images.ts';
import type { Platform } from './manifest.ts';
import { noSuchPlatform, platformText } from './variants.ts';

type ImageArchivesDeps = Readonly<{
  store: ImageStore;
  names: ImageNames;
  local: LocalImages;
  platform: Platform;
}>;

/** Implements `docker load` and `docker save`. */
export class ImageArchives {
  readonly #store: ImageStore;
  readonly #names: ImageNames;
  readonly #local: LocalImages;
  readonly #platform: Platform;

  constructor(deps: ImageArchivesDeps) {
    this.#store = deps.store;
    this.#names = deps.names;
    this.#local = deps.local;
    this.#platform = deps.platform;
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
        const own = only ? await this.#local.variant(image.target, only) : image;
        if (own !== undefined) loaded.push({ ...image, target: own.target, id: own.id });
      }
      if (only !== undefined && loaded.length === 0) {
        throw new ShoalError('not-found', `the archive has no image for ${platformText(only)}`);
      }
      // Parse all names first, so that an archive with an invalid name tags nothing.
      const named = loaded.map((image) => ({ ...image, names: image.names.map(parseReference) }));
      const loadedNames: string[] = [];
      for (const { target, names, id } of named) {
        for (const reference of names) {
          await this.#names.set(normalizedName(reference), target, {}, lease);
          loadedNames.push(familiarName(reference));
        }
        if (names.length > 0) continue;
        await this.#names.set(danglingName(target.digest), target, {}, lease);
        loadedNames.push(id);
      }
      return loadedNames;
    });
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
      const own = platform && (await this.#local.variant(whole.target, platform));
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
}
