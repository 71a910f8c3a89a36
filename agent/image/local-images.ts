import type { Clock } from '../../shared/clock.ts';
import { digestOfName, normalizedName, parseReference } from '../../shared/docker/reference.ts';
import {
  findImage,
  holdKeyOf,
  holdName,
  isHeld,
  isLocallyCreated,
  type NamedImage,
  namesOf,
  noSuchImage,
} from './catalog.ts';
import type { FoundImage } from './found-image.ts';
import type { Catalog, ImageNames } from './image-names.ts';
import type { ImageContent, ImageStore } from './io/image-store.ts';
import { completeImages } from './io/push.ts';
import {
  type Descriptor,
  isIndex,
  isIndexDocument,
  type Platform,
  parseManifest,
  parsePlatform,
} from './manifest.ts';
import type { Image, ImageIndex } from './types.ts';
import { matchesPlatform } from './variants.ts';

type LocalImagesDeps = Readonly<{
  store: ImageStore;
  names: ImageNames;
  platform: Platform;
  clock: Clock;
}>;

const MAX_TRACKED_USES = 4_096;

/** Looks up the images that are stored on this host. It never changes an image or contacts a registry. */
export class LocalImages {
  readonly #store: ImageStore;
  readonly #names: ImageNames;
  readonly #platform: Platform;
  readonly #clock: Clock;
  readonly #lastUsedAtMs = new Map<string, number>();

  constructor(deps: LocalImagesDeps) {
    this.#store = deps.store;
    this.#names = deps.names;
    this.#platform = deps.platform;
    this.#clock = deps.clock;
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
    this.markUsed(found.imageId);
    return this.#image(found, catalog);
  }

  markUsed(imageId: string): void {
    this.#lastUsedAtMs.delete(imageId);
    this.#lastUsedAtMs.set(imageId, this.#clock.now());
    const [oldest] = this.#lastUsedAtMs.keys();
    if (this.#lastUsedAtMs.size > MAX_TRACKED_USES && oldest !== undefined)
      this.#lastUsedAtMs.delete(oldest);
  }

  /** Returns when the image was last pulled or returned by `get`, or undefined if that has not happened since the daemon started. */
  lastUsedAtMs(imageId: string): number | undefined {
    return this.#lastUsedAtMs.get(imageId);
  }

  async named(name: string): Promise<FoundImage | undefined> {
    const { named, contents } = await this.#names.read();
    const isLiteral = /^sha256:/.test(name) || holdKeyOf(name) !== undefined;
    const wanted = isLiteral ? name : normalizedName(parseReference(name));
    const found =
      named.find((each) => each.name === wanted) ??
      named.find(({ targetDigest }) => targetDigest === (digestOfName(name) ?? name));
    const content = found && contents.get(found.targetDigest);
    if (content === undefined) return undefined;
    const { digest, mediaType, size: sizeBytes } = content.target;
    const { architecture, os, createdAt, config } = content.document.image;
    const isPulled = found?.pulled === true;
    const { volumes } = config;
    return { digest, mediaType, sizeBytes, architecture, os, createdAt, isPulled, volumes };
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
  async variant(target: Descriptor, platform: Platform): Promise<ImageContent | undefined> {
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

  /** Like `content`, but selects the image by its manifest or index, because several manifests can have the same image id. */
  async contentByTarget(targetDigest: string): Promise<ImageContent> {
    const content = (await this.#names.read()).contents.get(targetDigest);
    if (content === undefined) throw noSuchImage(targetDigest);
    return content;
  }

  /** Returns the image with this id if there are references, and all of them already point to it. */
  async findTagged(references: readonly string[], imageId: string): Promise<Image | undefined> {
    const catalog = await this.#names.read();
    const wanted = references.map((reference) => normalizedName(parseReference(reference)));
    const own = catalog.named.filter((each) => each.imageId === imageId);
    // Images with the same id can have different manifests, so use the manifest that the references point to.
    const first = own.find(({ name }) => wanted.includes(name));
    if (first === undefined || !wanted.every((name) => own.some((each) => each.name === name))) {
      return undefined;
    }
    return this.#image(first, catalog);
  }

  /** Returns the image with this manifest or index, if it is stored. */
  async findManifest(digest: string): Promise<Image | undefined> {
    const catalog = await this.#names.read();
    const found = catalog.named.find(({ targetDigest }) => targetDigest === digest);
    return found && this.#image(found, catalog);
  }

  /** Returns the image that a service's reference last resolved to, or that has its digest under any name. */
  async forService(reference: string): Promise<Image | undefined> {
    const catalog = await this.#names.read();
    const [digest, hold] = [digestOfName(reference), holdName(reference)];
    const found = catalog.named.find((each) => each.targetDigest === digest || each.name === hold);
    return found && this.#image(found, catalog);
  }

  /** Returns the image whose manifest or index is `target`. */
  async byTarget(target: Descriptor): Promise<Image> {
    const found = await this.findManifest(target.digest);
    if (found === undefined) throw noSuchImage(target.digest);
    return found;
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
    // Report the parent image only if it is present. It may have been removed, or may only exist on another host.
    ...(named.some(({ imageId }) => imageId === parent) && { parent }),
    ...namesOf(content.id, named),
    isLocallyCreated: isLocallyCreated(content.id, named),
    ...(isHeld(content.id, named) && { isHeld: true }),
    ...content.document.image,
    sizeBytes: content.layerBytes.reduce((sum, bytes) => sum + bytes, 0),
    layerBytes: content.layerBytes,
    diffIds: content.document.diffIds,
    chainId: content.chainIds.at(-1) ?? '',
    targetDigest: content.target.digest,
  };
}
