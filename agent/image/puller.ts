import type { Limiter } from '../../shared/async/limiter.ts';
import type { Clock } from '../../shared/clock.ts';
import {
  digestOfName,
  familiarReference,
  normalizedName,
  parseReference,
  type Reference,
} from '../../shared/docker/reference.ts';
import { isShoalError, messageOf } from '../../shared/errors.ts';
import { PULLED_LABEL, SPARE_LABEL } from '../../shared/labels/names.ts';
import type { Log } from '../../shared/log.ts';
import { DiskSpaceError, type FreeSpace } from '../host/disk/free-space.ts';
import { noSuchImage, notPulled } from './catalog.ts';
import type { ImageNames } from './image-names.ts';
import type { ImageStore } from './io/image-store.ts';
import { pullImage } from './io/pull.ts';
import type { Repository } from './io/registry.ts';
import type { LocalImages } from './local-images.ts';
import { type Descriptor, type Platform, parsePlatform } from './manifest.ts';
import { ClusterSource } from './peers/cluster-source.ts';
import type { ImagePeers } from './peers/types.ts';
import type { Registries } from './registries.ts';
import { SingleFlight } from './single-flight.ts';
import type { Transfers } from './transfers.ts';
import type { Image, ImageProgress, RegistryAuth } from './types.ts';
import type { ImageUnpacker } from './unpacker.ts';

type ImagePullerDeps = Readonly<{
  store: ImageStore;
  names: ImageNames;
  local: LocalImages;
  registries: Registries;
  platform: Platform;
  clock: Clock;
  log: Log;
  transfers: Transfers;
  downloads: Limiter | undefined;
  unpacker: ImageUnpacker;
  space: FreeSpace;
}>;

/** Timeout for checking an image's tag with the registry, which delays the start of a task. */
const CONFIRM_TAG_MS = 3_000;

/** Pulls images from registries and from other nodes. */
export class ImagePuller {
  readonly #store: ImageStore;
  readonly #names: ImageNames;
  readonly #local: LocalImages;
  readonly #registries: Registries;
  readonly #platform: Platform;
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #transfers: Transfers;
  readonly #downloads: Limiter | undefined;
  readonly #unpacker: ImageUnpacker;
  readonly #spareSpace: FreeSpace;
  readonly #pulls = new SingleFlight<Image>();

  constructor(deps: ImagePullerDeps) {
    this.#store = deps.store;
    this.#names = deps.names;
    this.#local = deps.local;
    this.#registries = deps.registries;
    this.#platform = deps.platform;
    this.#clock = deps.clock;
    this.#log = deps.log;
    this.#transfers = deps.transfers;
    this.#downloads = deps.downloads;
    this.#unpacker = deps.unpacker;
    this.#spareSpace = deps.space.forSpareData();
  }

  /** Returns the local image, pulling it first if it is missing. Concurrent calls for one image share a pull. */
  async ensure(
    reference: string,
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
    peers?: ImagePeers,
  ): Promise<Image> {
    const isPinned = digestOfName(reference) !== undefined;
    const held = () => peers && this.#local.forService(reference);
    const existing = await this.#local.get(reference).catch((error) => {
      if (isShoalError(error, 'not-found')) return isPinned ? held() : undefined;
      throw error;
    });
    if (existing !== undefined) {
      await this.#unpacker.unpack(existing, signal);
      return existing;
    }
    if (isId(reference)) throw noSuchImage(reference);
    const name = normalizedName(parseReference(reference));
    try {
      return await this.#pulls.run(
        name,
        (shared) =>
          this.pull(reference, {
            auth,
            onProgress: () => undefined,
            signal: shared,
            neighbours: peers,
            keepsFreeSpace: true,
            checksOnce: true,
          }),
        signal,
      );
    } catch (error) {
      if (!isShoalError(error) || signal.aborted) throw error;
      this.#log.warn('failed to pull image', { image: reference, error: error.message });
      // The service names a tag without a digest, and the tag was removed from this host.
      const untagged = isPinned ? undefined : await held();
      if (untagged !== undefined) {
        await this.#unpacker.unpack(untagged, signal);
        return untagged;
      }
      if (error instanceof DiskSpaceError) throw error;
      // If other nodes were asked for the image, keep the detailed error message, which includes the result of that
      // search.
      const wasShared = peers !== undefined && isPinned;
      if (error.code === 'not-found' && !wasShared) throw noSuchImage(reference, error);
      throw notPulled(reference, error);
    }
  }

  /**
   * Like `ensure`, but for an image that no task of this host needs yet. It uses only spare disk space. Tasks do not share this
   * pull, because it has no login and a stricter limit.
   */
  async ensureSpare(reference: string, signal: AbortSignal, peers: ImagePeers): Promise<Image> {
    return (
      (await this.#local.forService(reference)) ??
      this.pull(reference, {
        onProgress: () => undefined,
        signal,
        neighbours: peers,
        keepsFreeSpace: true,
        isSpare: true,
        checksOnce: true,
      })
    );
  }

  async pull(
    raw: string,
    options: Readonly<{
      auth?: RegistryAuth | undefined;
      platform?: string | undefined;
      onProgress: (line: ImageProgress) => void;
      signal: AbortSignal;
      neighbours?: ImagePeers | undefined;
      keepsFreeSpace?: boolean | undefined;
      isSpare?: boolean;
      checksOnce?: boolean;
    }>,
  ): Promise<Image> {
    const reference = parseReference(raw);
    const name = normalizedName(reference);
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
      const registry = await this.#registries.repository(
        reference,
        auth,
        this.#registries.reportingTo(onProgress),
      );
      const work = {
        lease,
        platform,
        downloads: this.#downloads,
        keepsFreeSpace: options.keepsFreeSpace,
        space: options.isSpare ? this.#spareSpace : undefined,
        checksOnce: options.checksOnce,
        onFound,
        onProgress: onLayer,
        signal,
      };
      const clock = this.#clock;
      const pulled =
        digest === undefined
          ? await pullImage(registry, this.#store, work)
          : await this.#transfers.during(digest, (transfer) => {
              const source =
                neighbours === undefined
                  ? registry
                  : new ClusterSource({ digest, neighbours, registry, transfer, clock });
              return pullImage(source, this.#store, { ...work, transfer });
            });
      // Discard the cached description of the image, which may be for a different platform of the same index.
      this.#store.forget(pulled.target.digest);
      // A new image must not look unused to a collection that starts before its container exists.
      const described = await this.#store.describe(pulled.target);
      if (described !== undefined) this.#local.markUsed(described.id);
      const labels = { [PULLED_LABEL]: 'true', ...(options.isSpare && { [SPARE_LABEL]: 'true' }) };
      await this.#names.set(name, pulled.target, labels, lease);
      if (neighbours !== undefined)
        await this.#updateTag(reference, registry, pulled.target, signal);
      return pulled.target;
    });
    await this.#names.dropDangling(target.digest);
    const image = await this.#local.byTarget(target);
    const same = before?.targetDigest === target.digest;
    onProgress({ status: `Digest: ${target.digest}` });
    onProgress({
      status: `Status: ${same ? 'Image is up to date' : 'Downloaded newer image'} for ${familiarReference(reference)}`,
    });
    return image;
  }

  /**
   * After a task's image was pulled as `name:tag@digest`, also tags it locally as `name:tag`, if the registry confirms
   * that the tag still has this digest. The tag is not moved if it points to an image that was built or loaded on this
   * host.
   */
  async #updateTag(
    reference: Reference,
    registry: Repository,
    target: Descriptor,
    signal: AbortSignal,
  ): Promise<void> {
    const name = normalizedName({ ...reference, digest: undefined });
    const limited = AbortSignal.any([signal, AbortSignal.timeout(CONFIRM_TAG_MS)]);
    const isCurrent = await registry.confirmsTag(limited).catch((error: unknown) => {
      this.#log.debug('cannot verify the image tag with the registry', {
        image: name,
        error: messageOf(error),
      });
      return false;
    });
    if (!isCurrent || (await this.#local.named(name))?.isPulled === false) return;
    await this.#names.set(name, target, { [PULLED_LABEL]: 'true' });
  }
}

function isId(text: string): boolean {
  return /^(sha256:)?[0-9a-f]{64}$/.test(text);
}
