import { aborted } from '../../../shared/async/abort.ts';
import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { ServiceImage, ServiceImages } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { NodeImages } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import type { DisposableImages, LocalUses } from '../../image/disposable.ts';
import type { NeededImage } from '../../image/hold-plan.ts';
import type { ImageHolds } from '../../image/holds.ts';
import { ImageCopier, PULLED_COPIES, UNPUBLISHED_COPIES } from './image-copier.ts';

export type ServiceImageKeeperDeps = Readonly<{
  nodeId: string;
  holds: Pick<
    ImageHolds,
    'setNeeded' | 'onImagesChanged' | 'reconcile' | 'unpublished' | 'keys' | 'releaseAll'
  >;
  disposable: Pick<DisposableImages, 'digests' | 'collect'>;
  localUses: LocalUses;
  /** Downloads an image from other nodes, unless this host has it. */
  copy(image: ServiceImage, signal: AbortSignal): Promise<void>;
  /** Called when `report` changes. */
  onChange(): void;
  clock: Clock;
  log: Log;
}>;

const HOLD_RETRY_MS = 10_000;
/** How long an image counts as disposable after it has left the list, because a download can finish later. */
const LATE_DOWNLOAD_MS = 3_600_000;
/** Maximum length of each list in the node's description, which is stored in the Raft log. */
const MAX_REPORTED = 2_000;

/**
 * Follows the managers' list of the images that services need. Holds and reports those that this host
 * has, and downloads the copies that the managers assign to this node. Removes the disposable images that
 * have left the list.
 */
export class ServiceImageKeeper {
  readonly #deps: ServiceImageKeeperDeps;
  readonly #needed = new Map<string, NeededImage>();
  readonly #toCopy = new Map<string, ServiceImage>();
  /** The keys that have `wantsReport`. */
  readonly #toReport = new Set<string>();
  readonly #unpublishedCopier: ImageCopier;
  readonly #pulledCopier: ImageCopier;
  /** The digests that nodes have reported as disposable, with the time at which a collection first found them unneeded. */
  readonly #disposable = new Map<string, number | undefined>();
  /** The messages of an update that has not ended yet. */
  #parts: ServiceImages[] = [];
  #report: NodeImages = { unpublished: [], disposable: [], stored: [], failedCopies: [] };
  /** Whether the current session has delivered the complete list. */
  #hasList = false;
  /** The last time at which the leader was known to be in contact with this node. Like `#collectAtMs`, it is monotonic. */
  #confirmedAtMs = 0;
  #collectAtMs = Number.POSITIVE_INFINITY;
  #collectionDue = new AbortController();
  #holdsChanged = new AbortController();

  constructor(deps: ServiceImageKeeperDeps) {
    this.#deps = deps;
    const onChange = () => {
      const failed = [...this.#unpublishedCopier.failed, ...this.#pulledCopier.failed];
      this.#update({ failedCopies: failed.sort().slice(0, MAX_REPORTED) });
    };
    this.#unpublishedCopier = new ImageCopier(UNPUBLISHED_COPIES, { ...deps, onChange });
    this.#pulledCopier = new ImageCopier(PULLED_COPIES, { ...deps, onChange });
  }

  /** The needed images that this host has, and the copies that have failed. */
  get report(): NodeImages {
    return this.#report;
  }

  /** Discards an update that a lost session left unfinished. */
  disconnected(): void {
    this.#parts = [];
    this.#hasList = false;
  }

  /** Records the leader's confirmation of a heartbeat. Only such a confirmation starts a collection. */
  seen(atMs: number): void {
    if (!this.#hasList) return;
    this.#confirmedAtMs = atMs;
    if (atMs >= this.#collectAtMs) this.#collectionDue.abort();
  }

  receive(message: ServiceImages): void {
    this.#parts.push(message);
    if (message.more) return;
    if (message.complete) {
      this.#hasList = true;
      this.#needed.clear();
      this.#toCopy.clear();
      this.#toReport.clear();
    }
    for (const { changed, removed } of this.#parts.splice(0)) {
      for (const key of removed) {
        this.#needed.delete(key);
        this.#toCopy.delete(key);
        this.#toReport.delete(key);
      }
      for (const image of changed) {
        const isCopiedHere = image.copyTo.includes(this.#deps.nodeId);
        const { isUnpublished, isScarce } = image;
        this.#needed.set(image.key, {
          isUnpublished,
          isScarce,
          isCopiedHere: isCopiedHere && isUnpublished,
        });
        if (image.wantsReport) this.#toReport.add(image.key);
        else this.#toReport.delete(image.key);
        if (image.isDisposable) this.#disposable.set(image.key, undefined);
        else this.#disposable.delete(image.key);
        if (isCopiedHere) this.#toCopy.set(image.key, image);
        else this.#toCopy.delete(image.key);
      }
    }
    this.#deps.holds.setNeeded(this.#needed);
    this.#holdsChanged.abort();
    const copies = [...this.#toCopy.values()];
    this.#unpublishedCopier.assign(copies.filter(({ isUnpublished }) => isUnpublished));
    this.#pulledCopier.assign(copies.filter(({ isUnpublished }) => !isUnpublished));
  }

  /** Runs until the signal aborts. The holds stay afterwards. */
  async run(signal: AbortSignal): Promise<void> {
    const wake = () => {
      this.#holdsChanged.abort();
      this.#collectionDue.abort();
    };
    signal.addEventListener('abort', wake, { once: true });
    const unsubscribe = this.#deps.holds.onImagesChanged(() => this.#holdsChanged.abort());
    await Promise.all([
      this.#followHolds(signal),
      this.#unpublishedCopier.run(signal),
      this.#pulledCopier.run(signal),
      this.#collect(signal),
    ]);
    unsubscribe();
  }

  /** Releases the holds of a node that leaves its cluster. */
  releaseAll(): Promise<void> {
    return this.#deps.holds.releaseAll();
  }

  async #followHolds(signal: AbortSignal): Promise<void> {
    const { holds, disposable, clock, log } = this.#deps;
    while (!signal.aborted) {
      this.#holdsChanged = new AbortController();
      const changed = this.#holdsChanged.signal;
      this.#collectNoLaterThan(clock.monotonicMs());
      try {
        await holds.reconcile();
        const unpublished = (await holds.unpublished()).slice(0, MAX_REPORTED);
        const digests = await disposable.digests();
        const listed = new Set(unpublished);
        const stored = (await holds.keys())
          .filter((key) => this.#toReport.has(key) && !listed.has(key))
          .slice(0, MAX_REPORTED);
        this.#update({
          unpublished,
          disposable: unpublished.filter((each) => digests.has(each)),
          stored,
        });
        await aborted(changed);
      } catch (error) {
        log.warn('failed to update the holds of service images', { error: messageOf(error) });
        await sleepOrAbort(clock, HOLD_RETRY_MS, signal);
      }
    }
  }

  async #collect(signal: AbortSignal): Promise<void> {
    const { disposable, localUses, clock, log } = this.#deps;
    while (!signal.aborted) {
      this.#collectionDue = new AbortController();
      await aborted(this.#collectionDue.signal);
      if (signal.aborted) return;
      this.#collectAtMs = Number.POSITIVE_INFINITY;
      try {
        const reported = this.#recentDisposable();
        this.#collectNoLaterThan(
          await disposable.collect(this.#confirmedAtMs, reported, localUses),
        );
      } catch (error) {
        log.warn('failed to remove the images of old releases', { error: messageOf(error) });
        this.#collectNoLaterThan(clock.monotonicMs() + HOLD_RETRY_MS);
      }
    }
  }

  /** Returns the digests of the disposable images that are in the list or have left it recently, and forgets the others. */
  #recentDisposable(): ReadonlySet<string> {
    const nowMs = this.#deps.clock.monotonicMs();
    for (const [key, leftAtMs = nowMs] of this.#disposable) {
      if (this.#needed.has(key)) continue;
      if (nowMs - leftAtMs < LATE_DOWNLOAD_MS) this.#disposable.set(key, leftAtMs);
      else this.#disposable.delete(key);
    }
    return new Set(this.#disposable.keys());
  }

  #collectNoLaterThan(atMs: number): void {
    this.#collectAtMs = Math.min(this.#collectAtMs, atMs);
  }

  /** Publishes the lists that have changed. */
  #update(lists: Partial<NodeImages>): void {
    const before = this.#report;
    this.#report = { ...before, ...lists };
    if (!sameValue(before, this.#report)) this.#deps.onChange();
  }
}
