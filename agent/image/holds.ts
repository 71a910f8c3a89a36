import { Limiter } from '../../shared/async/limiter.ts';
import { messageOf, ShoalError } from '../../shared/errors.ts';
import { PULLED_LABEL } from '../../shared/labels/names.ts';
import type { Log } from '../../shared/log.ts';
import { danglingName, holdKeyOf, holdName } from './catalog.ts';
import { type NeededImages, planHolds, unpublishedHolds } from './hold-plan.ts';
import type { ImageNames } from './image-names.ts';
import type { ImageStore } from './io/image-store.ts';

type ImageHoldsDeps = Readonly<{ store: ImageStore; names: ImageNames; log: Log }>;

/**
 * Keeps the images that services need. A hold is a hidden name in containerd, so it outlasts changes of the image's tags
 * and restarts of shoald. Holds change only after `setNeeded`, so they stay while the managers are unreachable.
 */
export class ImageHolds {
  readonly #deps: ImageHoldsDeps;
  readonly #lock = new Limiter(1);
  #needed: NeededImages | undefined;

  constructor(deps: ImageHoldsDeps) {
    this.#deps = deps;
  }

  /** Records the needed images, which the next `reconcile` or removal applies. */
  setNeeded(needed: NeededImages): void {
    this.#needed = needed;
  }

  /** Reports whether the list has this digest. Without a list, every image counts as needed. */
  isNeeded(digest: string): boolean {
    return this.#needed?.has(digest) ?? true;
  }

  /** Reports whether the cluster may depend on this host's copy of a digest. Without a list, that applies to every image. */
  isIndispensable(digest: string): boolean {
    const { isScarce = false, isUnpublished = false } = this.#needed?.get(digest) ?? {};
    return this.#needed === undefined || isScarce || isUnpublished;
  }

  /** Calls the listener when the images of this host may have changed. Returns a function that unsubscribes. */
  onImagesChanged(listener: () => void): () => void {
    return this.#deps.names.onChange(listener);
  }

  /** Creates and releases holds. */
  reconcile(): Promise<void> {
    return this.#lock.run(() => this.#reconcile());
  }

  /** Releases all holds. A failure is only logged, and the next removal of an image releases them. */
  releaseAll(): Promise<void> {
    this.#needed = new Map();
    return this.whileStable(async () => undefined);
  }

  /** Returns the digests of the held images that are in no registry. */
  async unpublished(): Promise<string[]> {
    return unpublishedHolds((await this.#deps.names.read()).named);
  }

  /** Returns the sorted keys of all held images. */
  async keys(): Promise<string[]> {
    const { named } = await this.#deps.names.read();
    return named.flatMap(({ name }) => holdKeyOf(name) ?? []).sort();
  }

  /** Reports whether a service needs an image that was built or loaded on a node, and not pulled from a registry. */
  async isUnpublished(digest: string): Promise<boolean> {
    if (this.#needed?.get(digest)?.isUnpublished) return true;
    const { named } = await this.#deps.names.read();
    const own = named.filter(({ targetDigest }) => targetDigest === digest);
    const hold = own.find(({ name }) => name === holdName(digest));
    // An image has no hold until a manager has listed it as needed.
    return hold === undefined ? own.some(({ pulled }) => !pulled) : !hold.pulled;
  }

  /** Runs a removal of images after the pending holds are created, and while no hold changes. */
  whileStable<T>(remove: () => Promise<T>): Promise<T> {
    return this.#lock.run(async () => {
      // Continue after a failure, because a removal must be able to free a full disk.
      await this.#reconcile().catch((error: unknown) =>
        this.#deps.log.warn('failed to update the holds of service images', {
          error: messageOf(error),
        }),
      );
      return remove();
    });
  }

  /** Like `whileStable`, but fails unless the holds match the list of needed images. */
  whileCurrent<T>(work: () => Promise<T>): Promise<T> {
    return this.#lock.run(async () => {
      if (this.#needed === undefined) {
        throw new ShoalError('unavailable', 'no manager has sent the list of needed images');
      }
      await this.#reconcile();
      return work();
    });
  }

  async #reconcile(): Promise<void> {
    const { store, names } = this.#deps;
    if (this.#needed === undefined) return;
    const { named, contents } = await names.read();
    const { set, release } = planHolds(this.#needed, named);
    for (const { name, targetDigest, pulled } of set) {
      const target = contents.get(targetDigest)?.target;
      if (target) await names.set(name, target, pulled ? { [PULLED_LABEL]: 'true' } : {});
    }
    for (const { name, imageId, targetDigest } of release) {
      // A container may still use the image, so an image without other names stays as a dangling image.
      const target = contents.get(targetDigest)?.target;
      const hasName = named.some((each) => each.imageId === imageId && !holdKeyOf(each.name));
      if (target && !hasName) await store.setName(danglingName(targetDigest), target, {});
      await store.removeName(name, false);
      names.changed();
    }
  }
}
