import { LRUCache } from 'lru-cache';
import type { Clock } from '../../shared/clock.ts';
import { parseReference, type Reference } from '../../shared/docker/reference.ts';
import { isShoalError, ShoalError } from '../../shared/errors.ts';
import type { ImageNames } from './image-names.ts';
import type { ImageStore } from './io/image-store.ts';
import { login, Repository } from './io/registry.ts';
import { type RegistryOptions, withoutHostCredentials } from './io/registry-host.ts';
import { searchRegistry } from './io/search.ts';
import {
  findPlatform,
  isIndexDocument,
  type Platform,
  parseConfig,
  parseManifest,
} from './manifest.ts';
import { loginDomain } from './registry-names.ts';
import type { FetchedManifest, ImageSource } from './source.ts';
import type { FoundRepository, ImageProgress, Images, RegistryAuth } from './types.ts';

const MAX_RECENT_BYTES = 4 << 20;

type RegistriesDeps = Readonly<{
  store: ImageStore;
  names: ImageNames;
  clock: Clock;
  options: RegistryOptions;
  platform: Platform;
}>;

/**
 * Opens repositories with this host's registry settings. Also runs the registry requests that store nothing locally,
 * such as search and login.
 */
export class Registries {
  readonly #store: ImageStore;
  readonly #names: ImageNames;
  readonly #clock: Clock;
  readonly #options: RegistryOptions;
  readonly #platform: Platform;
  /** The verified manifests and configurations that lookups have downloaded, by digest. */
  readonly #recent = new LRUCache<string, Buffer>({
    maxSize: MAX_RECENT_BYTES,
    sizeCalculation: ({ length }) => Math.max(1, length),
  });

  constructor(deps: RegistriesDeps) {
    this.#store = deps.store;
    this.#names = deps.names;
    this.#clock = deps.clock;
    this.#options = deps.options;
    this.#platform = deps.platform;
  }

  /** Opens a repository for callers that fetch individual manifests and layers. */
  source(reference: string, auth: RegistryAuth | undefined): ImageSource {
    return new Repository(parseReference(reference), auth, this.#options);
  }

  /** Like `source`, but sends neither the logins of the host's credential helpers nor its client certificates. */
  sourceWithoutHostCredentials(reference: string, auth: RegistryAuth | undefined): ImageSource {
    return new Repository(parseReference(reference), auth, withoutHostCredentials(this.#options));
  }

  search(
    term: string,
    limit: number,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
  ): Promise<readonly FoundRepository[]> {
    return searchRegistry(term, limit, auth, this.#options, signal);
  }

  tags(
    repository: string,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
  ): Promise<readonly string[]> {
    return new Repository(parseReference(repository), auth, this.#options).tags(signal);
  }

  login(address: string, auth: RegistryAuth, signal: AbortSignal): Promise<boolean> {
    return login(loginDomain(address), auth, this.#options, signal);
  }

  async resolve(
    reference: string,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
    { isDigestOnly = false } = {},
  ): ReturnType<Images['resolve']> {
    const repository = this.#forLookup(reference, auth);
    if (isDigestOnly) {
      const { mediaType, digest, size } = await repository.descriptor(signal);
      return { mediaType, digest, sizeBytes: size, platforms: [] };
    }
    const top = await repository.top(signal);
    const document = this.#keepManifest(top);
    const platforms = isIndexDocument(document)
      ? document.manifests.flatMap(({ platform }) =>
          platform === undefined ? [] : [{ architecture: platform.architecture, os: platform.os }],
        )
      : [await this.#config(repository, document.config.digest, signal)].map(
          ({ architecture, os }) => ({ architecture, os }),
        );
    const { mediaType, digest, size } = top.descriptor;
    return { mediaType, digest, sizeBytes: size, platforms };
  }

  async newerDigest(
    tag: string,
    digest: string,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
  ): Promise<string | undefined> {
    const { digest: latest } = await this.#forLookup(tag, auth).descriptor(signal);
    if (latest === digest) return undefined;
    if (digest === '') return latest;
    const imageOf = (top: string) => this.#imageId(`${tag}@${top}`, auth, signal);
    const before = await imageOf(digest).catch((error: unknown) => {
      // A registry can delete the manifests that no tag refers to.
      if (isShoalError(error, 'not-found')) return undefined;
      throw error;
    });
    if (before === undefined) return latest;
    // The platforms of a tag are often pushed one after the other, so the new index can lack this one.
    return ((await imageOf(latest)) ?? before) === before ? undefined : latest;
  }

  /** Returns the digest of the configuration for this host's platform, or undefined if an index lacks that platform. */
  async #imageId(
    reference: string,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
  ): Promise<string | undefined> {
    const repository = this.#forLookup(reference, auth);
    let document = this.#keepManifest(await repository.top(signal));
    const own = isIndexDocument(document) ? findPlatform(document, this.#platform) : undefined;
    if (own) document = this.#keepManifest(await repository.manifest(own.digest, signal));
    return isIndexDocument(document) ? undefined : document.config.digest;
  }

  /** For an index, it reads the image for this host's platform, or else the first one for Linux. */
  async declaredVolumes(
    reference: string,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
  ): Promise<readonly string[]> {
    const repository = this.#forLookup(reference, auth);
    let document = this.#keepManifest(await repository.top(signal));
    if (isIndexDocument(document)) {
      const linux = document.manifests.filter(({ platform }) => platform?.os === 'linux');
      const own = linux.find(
        ({ platform }) => platform?.architecture === this.#platform.architecture,
      );
      const { digest } = own ?? linux[0] ?? {};
      if (digest) document = this.#keepManifest(await repository.manifest(digest, signal));
    }
    if (isIndexDocument(document))
      throw new ShoalError('not-found', `${reference} has no image for Linux`);
    return (await this.#config(repository, document.config.digest, signal)).config.volumes;
  }

  /**
   * Opens a repository for a pull. If this host already has images from it, a HEAD request checks whether a stored
   * manifest is current. Otherwise, that request is skipped.
   */
  async repository(
    reference: Reference,
    auth: RegistryAuth | undefined,
    options: RegistryOptions = this.#options,
  ): Promise<Repository> {
    const { named } = await this.#names.read();
    const prefixes = [':', '@'].map((mark) => `${reference.domain}/${reference.path}${mark}`);
    const isKnown = named.some(({ name }) => prefixes.some((prefix) => name.startsWith(prefix)));
    const stored = (digest: string) => this.#stored(digest);
    return new Repository(reference, auth, options, isKnown ? stored : undefined);
  }

  /** Opens a repository that starts with a HEAD request, and downloads only the documents that this host has not seen. */
  #forLookup(reference: string, auth: RegistryAuth | undefined): Repository {
    const known = async (digest: string) => this.#recent.get(digest) ?? this.#stored(digest);
    return new Repository(parseReference(reference), auth, this.#options, known);
  }

  #stored(digest: string): Promise<Buffer | undefined> {
    return this.#store.content.document(digest).catch((error: unknown) => {
      if (isShoalError(error, 'not-found')) return undefined;
      throw error;
    });
  }

  #keepManifest({ descriptor, bytes }: FetchedManifest): ReturnType<typeof parseManifest> {
    this.#recent.set(descriptor.digest, bytes);
    return parseManifest(bytes);
  }

  async #config(
    repository: Repository,
    digest: string,
    signal: AbortSignal,
  ): Promise<ReturnType<typeof parseConfig>['image']> {
    const bytes = await repository.document(digest, signal);
    this.#recent.set(digest, bytes);
    return parseConfig(bytes).image;
  }

  /** Returns the registry settings for a transfer that reports rate limiting in its progress output. */
  reportingTo(onProgress: (line: ImageProgress) => void): RegistryOptions {
    return { ...this.#options, throttling: { clock: this.#clock, onProgress } };
  }
}
