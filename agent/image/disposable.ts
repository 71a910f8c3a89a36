import { Limiter } from '../../shared/async/limiter.ts';
import type { Clock } from '../../shared/clock.ts';
import { normalizedName, parseReference } from '../../shared/docker/reference.ts';
import { messageOf } from '../../shared/errors.ts';
import { DISPOSABLE_LABEL, PULLED_LABEL } from '../../shared/labels/names.ts';
import type { Log } from '../../shared/log.ts';
import type { NamedImage } from './catalog.ts';
import { type DisposableImage, planDisposal, recheckAtMs } from './garbage.ts';
import type { ImageHolds } from './holds.ts';
import type { ImageNames } from './image-names.ts';
import type { ImageStore } from './io/image-store.ts';
import type { Descriptor } from './manifest.ts';
import type { ImageUnpacker } from './unpacker.ts';

type DisposableImagesDeps = Readonly<{
  store: ImageStore;
  names: ImageNames;
  holds: ImageHolds;
  unpacker: ImageUnpacker;
  clock: Clock;
  log: Log;
}>;

/** A name whose tag is derived from the image's ID (see `contentName`). */
export type ContentName = Readonly<{
  name: string;
  imageId: string;
  isDisposable: boolean;
  pulled?: boolean;
}>;

/** How long the image of a submitted deployment waits to be listed. Its stack can be removed before that happens. */
const LISTING_DELAY_MS = 25_000;

/** Returns a function that reports whether a container or a task on this host uses an image. */
export type LocalUses = () => Promise<(image: DisposableImage) => boolean>;

/**
 * Names the images that were built or uploaded for a deployment, and removes them when the cluster no longer needs
 * them. `planDisposal` has the rules.
 */
export class DisposableImages {
  readonly #deps: DisposableImagesDeps;
  /** Prevents the removal of an image while a new deployment claims it. */
  readonly #lock = new Limiter(1);
  /** See `planDisposal`. A restart of shoald only delays the removals. */
  #unneededSinceMs = new Map<string, number>();
  #isDiskLow = false;

  constructor(deps: DisposableImagesDeps) {
    this.#deps = deps;
  }

  /**
   * Keeps the image that already has this name and ID for a new deployment, and returns its manifest. Returns undefined
   * if there is no such image.
   */
  reuse(wanted: ContentName): Promise<Descriptor | undefined> {
    return this.#lock.run(() => this.#reuse(wanted));
  }

  /** Like `reuse`, but gives the name to `target` if no image has it. */
  name(wanted: ContentName, target: Descriptor, lease: string): Promise<Descriptor> {
    return this.#lock.run(async () => {
      // Keep the manifest of an existing image. Other blobs for the same layers would change its digest.
      const existing = await this.#reuse(wanted);
      if (existing === undefined) await this.#claim(wanted, target, lease);
      return existing ?? target;
    });
  }

  /**
   * Records that a deployment with these digests has been submitted, also if the cluster already needed them. The record
   * is in the images' labels, so it outlasts a restart. A failure is only logged, because it only delays a removal.
   */
  async submitted(digests: readonly string[]): Promise<void> {
    const { names, clock, log } = this.#deps;
    if (digests.length === 0) return;
    await this.#lock
      .run(async () => {
        const { named } = await names.read();
        const own = named.filter(({ targetDigest }) => digests.includes(targetDigest));
        for (const { targetDigest } of own)
          this.#unneededSinceMs.set(targetDigest, clock.monotonicMs() + LISTING_DELAY_MS);
        await this.#markDeployed(own.filter(({ disposal }) => disposal === 'pending'));
      })
      .catch((error: unknown) =>
        log.warn('failed to mark the images of a deployment', { error: messageOf(error) }),
      );
  }

  /** Requests a collection in which the images of unsubmitted deployments are due sooner. */
  shortenWait(): void {
    this.#isDiskLow = true;
    this.#deps.names.changed();
  }

  /** Returns the digests of the images of deployments. A user's tag keeps such an image on this host, but not its copies. */
  async digests(): Promise<ReadonlySet<string>> {
    const { named } = await this.#deps.names.read();
    return new Set(named.flatMap(({ disposal, targetDigest }) => (disposal ? [targetDigest] : [])));
  }

  /**
   * Removes the images that are due. `confirmedAtMs` is the monotonic time at which the list of needed images was last
   * known to be current. Returns the monotonic time of the next check, which is infinite if no image is waiting.
   */
  collect(
    confirmedAtMs: number,
    reported: ReadonlySet<string>,
    localUses: LocalUses,
  ): Promise<number> {
    const { names, holds, clock } = this.#deps;
    return holds.whileCurrent(() =>
      this.#lock.run(async () => {
        const { named } = await names.read();
        const nowMs = clock.monotonicMs();
        const facts = { nowMs, confirmedAtMs, isDiskLow: this.#isDiskLow };
        const plan = planDisposal(named, reported, this.#unneededSinceMs, facts);
        this.#isDiskLow = false;
        this.#unneededSinceMs = new Map(plan.unneededSinceMs);
        await this.#markDeployed(plan.deployed);
        let { nextAtMs } = plan;
        const isUsed = plan.due.length > 0 ? await localUses() : () => true;
        for (const image of plan.due) {
          // The list can change during the removals.
          if (holds.isNeeded(image.targetDigest)) continue;
          if (!isUsed(image)) await this.#remove(image);
          else {
            const sinceMs = plan.unneededSinceMs.get(image.targetDigest) ?? nowMs;
            nextAtMs = Math.min(nextAtMs, recheckAtMs(sinceMs, nowMs));
          }
        }
        return nextAtMs;
      }),
    );
  }

  #markDeployed(named: readonly NamedImage[]): Promise<void> {
    const labels = named.map(({ name, pulled }) => [name, labelsOf(pulled, 'deployed')] as const);
    return this.#deps.names.relabel(new Map(labels));
  }

  async #reuse(wanted: ContentName): Promise<Descriptor | undefined> {
    const { named, contents } = await this.#deps.names.read();
    const name = normalizedName(parseReference(wanted.name));
    const found = named.find((each) => each.name === name && each.imageId === wanted.imageId);
    const target = found && contents.get(found.targetDigest)?.target;
    // A name that a user created stays permanent.
    if (target && found.disposal) await this.#claim({ ...wanted, pulled: found.pulled }, target);
    return target;
  }

  async #claim(wanted: ContentName, target: Descriptor, lease?: string): Promise<void> {
    const { names, holds, clock } = this.#deps;
    const labels = labelsOf(wanted.pulled, wanted.isDisposable ? 'pending' : undefined);
    await names.set(normalizedName(parseReference(wanted.name)), target, labels, lease);
    if (holds.isNeeded(target.digest)) this.#unneededSinceMs.delete(target.digest);
    else this.#unneededSinceMs.set(target.digest, clock.monotonicMs());
  }

  async #remove({ targetDigest, imageId, names: own }: DisposableImage): Promise<void> {
    const { store, names, unpacker, log } = this.#deps;
    try {
      // containerd would otherwise keep the files until its next garbage collection, which only later changes start.
      for (const each of own) await store.removeName(each.name, each === own.at(-1));
    } finally {
      store.forget(targetDigest);
      unpacker.forget(imageId);
      names.changed();
    }
    log.info('removed an image that no service or release needs', {
      image: own[0]?.name ?? '',
      id: imageId,
    });
  }
}

function labelsOf(
  pulled: boolean | undefined,
  disposal: NamedImage['disposal'],
): Record<string, string> {
  return {
    ...(pulled && { [PULLED_LABEL]: 'true' }),
    ...(disposal && { [DISPOSABLE_LABEL]: disposal }),
  };
}
