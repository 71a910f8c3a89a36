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

export type ServiceImageKeeperDeps = Readonly<{
  nodeId: string;
  holds: Pick<
    ImageHolds,
    'setNeeded' | 'onImagesChanged' | 'reconcile' | 'unpublished' | 'releaseAll'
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

/** Delay before a copy. The other nodes that have the image report it during this time, which can cancel the copy. */
const COPY_DELAY_MS = 2_000;
const MAX_RETRY_MS = 300_000;
const HOLD_RETRY_MS = 10_000;
/** How long an image counts as disposable after it has left the list, because a download can finish later. */
const LATE_DOWNLOAD_MS = 3_600_000;
/** Maximum number of digests in the node's description, which is stored in the Raft log. */
const MAX_REPORTED = 2_000;

/**
 * Follows the managers' list of the images that services need. Holds those that this host has, reports which of them
 * are in no registry, and downloads the copies that the managers assign to this node. Removes the disposable images that
 * have left the list.
 */
export class ServiceImageKeeper {
  readonly #deps: ServiceImageKeeperDeps;
  readonly #needed = new Map<string, NeededImage>();
  readonly #toCopy = new Map<string, ServiceImage>();
  /** The digests that nodes have reported as disposable, with the time at which a collection first found them unneeded. */
  readonly #disposable = new Map<string, number | undefined>();
  /** The messages of an update that has not ended yet. */
  #parts: ServiceImages[] = [];
  #report: NodeImages = { unpublished: [], disposable: [] };
  /** Whether the current session has delivered the complete list. */
  #hasList = false;
  /** The last time at which the leader was known to be in contact with this node. Like `#collectAtMs`, it is monotonic. */
  #confirmedAtMs = 0;
  #collectAtMs = Number.POSITIVE_INFINITY;
  #collectionDue = new AbortController();
  #holdsChanged = new AbortController();
  #copiesChanged = new AbortController();

  constructor(deps: ServiceImageKeeperDeps) {
    this.#deps = deps;
  }

  /** The digests of the needed images that this host has and that are in no registry. */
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
    const copiesBefore = [...this.#toCopy.values()];
    if (message.complete) {
      this.#hasList = true;
      this.#needed.clear();
      this.#toCopy.clear();
    }
    for (const { changed, removed } of this.#parts.splice(0)) {
      for (const key of removed) {
        this.#needed.delete(key);
        this.#toCopy.delete(key);
      }
      for (const image of changed) {
        const isCopiedHere = image.copyTo.includes(this.#deps.nodeId);
        this.#needed.set(image.key, { isUnpublished: image.isUnpublished, isCopiedHere });
        if (image.isDisposable) this.#disposable.set(image.key, undefined);
        else this.#disposable.delete(image.key);
        if (isCopiedHere) this.#toCopy.set(image.key, image);
        else this.#toCopy.delete(image.key);
      }
    }
    this.#deps.holds.setNeeded(this.#needed);
    this.#holdsChanged.abort();
    if (!sameValue(copiesBefore, [...this.#toCopy.values()])) this.#copiesChanged.abort();
  }

  /** Runs until the signal aborts. The holds stay afterwards. */
  async run(signal: AbortSignal): Promise<void> {
    const wake = () => {
      this.#holdsChanged.abort();
      this.#copiesChanged.abort();
      this.#collectionDue.abort();
    };
    signal.addEventListener('abort', wake, { once: true });
    const unsubscribe = this.#deps.holds.onImagesChanged(() => this.#holdsChanged.abort());
    await Promise.all([
      this.#followHolds(signal),
      this.#followCopies(signal),
      this.#collect(signal),
    ]);
    unsubscribe();
  }

  /** Releases the holds of a node that leaves its cluster. */
  releaseAll(): Promise<void> {
    return this.#deps.holds.releaseAll();
  }

  async #followHolds(signal: AbortSignal): Promise<void> {
    const { holds, disposable, onChange, clock, log } = this.#deps;
    while (!signal.aborted) {
      this.#holdsChanged = new AbortController();
      const changed = this.#holdsChanged.signal;
      this.#collectNoLaterThan(clock.monotonicMs());
      try {
        await holds.reconcile();
        const before = this.#report;
        const unpublished = (await holds.unpublished()).slice(0, MAX_REPORTED);
        const digests = await disposable.digests();
        this.#report = { unpublished, disposable: unpublished.filter((each) => digests.has(each)) };
        if (!sameValue(before, this.#report)) onChange();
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

  async #followCopies(signal: AbortSignal): Promise<void> {
    const { copy, clock, log } = this.#deps;
    let delayMs = COPY_DELAY_MS;
    while (!signal.aborted) {
      this.#copiesChanged = new AbortController();
      const changed = this.#copiesChanged.signal;
      if (this.#toCopy.size === 0) await aborted(changed);
      else await sleepOrAbort(clock, delayMs, changed);
      if (changed.aborted) await sleepOrAbort(clock, COPY_DELAY_MS, signal);
      for (const image of [...this.#toCopy.values()]) {
        if (signal.aborted) return;
        if (!this.#toCopy.has(image.key) || this.#report.unpublished.includes(image.key)) continue;
        await copy(image, signal).catch((error: unknown) => {
          const fields = { image: image.reference, error: messageOf(error) };
          if (!signal.aborted) log.warn('failed to copy an image that is in no registry', fields);
        });
      }
      delayMs = changed.aborted ? COPY_DELAY_MS : Math.min(2 * delayMs, MAX_RETRY_MS);
    }
  }
}
