import { type Clock, sleepOrAbort } from '../../shared/clock.ts';
import { ClockSteps } from '../../shared/clock-steps.ts';
import { isShoalError, messageOf } from '../../shared/errors.ts';
import type { Log } from '../../shared/log.ts';
import { type GarbageSettings, garbage, type LastUses, usesAt } from './garbage.ts';
import type { Image, Images, ImageUser } from './types.ts';

export interface LastUsesFile {
  load(): Promise<LastUses>;
  save(uses: LastUses): Promise<void>;
}

export type ImageCollectorDeps = Readonly<{
  images: Pick<Images, 'list' | 'remove' | 'get'>;
  /** The `image-gc` setting. */
  settings: GarbageSettings | undefined;
  /** Returns a function that finds a container that uses an image. */
  users(): Promise<(imageId: string) => ImageUser | undefined>;
  /** Returns when the image was last requested, for example as the base image of a build. */
  lastUsedAtMs(imageId: string): number | undefined;
  /** Returns the images that local tasks need, including tasks that have no container yet. */
  wanted(): readonly string[];
  file: LastUsesFile;
  clock: Clock;
  log: Log;
}>;

const MAX_INTERVAL_MS = 3_600_000;
const MIN_INTERVAL_MS = 1_000;
/** Number of collection runs per `unusedForMs` period. */
const CHECKS_PER_PERIOD = 10;

/** The rule for a nearly full disk. The time covers the gap between a pull and the creation of its container. */
const NEARLY_FULL: GarbageSettings = { keepBytes: 0, unusedForMs: 300_000 };

/** Removes pulled images that nothing uses, according to `image-gc` or when the disk is nearly full. */
export class ImageCollector {
  readonly #deps: ImageCollectorDeps;
  readonly #steps: ClockSteps;

  constructor(deps: ImageCollectorDeps) {
    this.#deps = deps;
    this.#steps = new ClockSteps(deps.clock);
  }

  /** Applies `image-gc` periodically. Returns at once without that setting. */
  async run(signal: AbortSignal): Promise<void> {
    const { settings, clock, log } = this.#deps;
    if (settings === undefined) return;
    const periodMs = Math.min(
      MAX_INTERVAL_MS,
      Math.max(MIN_INTERVAL_MS, settings.unusedForMs / CHECKS_PER_PERIOD),
    );
    while (!signal.aborted) {
      await this.collect().catch((error: unknown) => {
        log.warn('failed to collect unused images', { error: messageOf(error) });
      });
      await sleepOrAbort(clock, periodMs, signal);
    }
  }

  /** Removes the least recently used images until `missingBytes` returns 0. With `image-gc`, only its rules apply. */
  async freeSpace(missingBytes: () => number): Promise<void> {
    const { images, settings, lastUsedAtMs, clock } = this.#deps;
    if (settings !== undefined) return this.collect();
    const all = await images.list();
    const usedAtMs = ({ id, isHeld }: Image) => (isHeld ? clock.now() : (lastUsedAtMs(id) ?? 0));
    const uses = new Map(all.map((image) => [image.id, usedAtMs(image)]));
    for (const image of garbage(all, uses, clock.now(), NEARLY_FULL)) {
      if (missingBytes() === 0) return;
      if (usedAtMs(image) === uses.get(image.id)) await this.#removeIfUnused(image);
    }
  }

  async collect(): Promise<void> {
    const { images, settings, users, file, clock } = this.#deps;
    if (settings === undefined) return;
    const all = await images.list();
    const wanted = await this.#wanted();
    const inUse = await users();
    const saved = await file.load();
    const nowMs = clock.now();
    // The saved times move with a step of the clock, so that the step neither ages the images nor protects them.
    const steppedMs = this.#steps.take();
    const before = new Map([...saved].map(([id, atMs]) => [id, Math.min(nowMs, atMs + steppedMs)]));
    const usedAtMs = ({ id, isHeld }: Image) => {
      if (isHeld || inUse(id) !== undefined || wanted.has(id)) return nowMs;
      const atMs = this.#deps.lastUsedAtMs(id);
      return atMs && this.#steps.adjust(atMs);
    };
    const uses = usesAt(all, usedAtMs, before, nowMs);
    await file.save(uses);
    for (const image of garbage(all, uses, nowMs, settings)) await this.#removeIfUnused(image);
  }

  /** Checks the users of each image anew, because containers and tasks can appear during the removals. */
  async #removeIfUnused(image: Image): Promise<void> {
    const { images, users, log } = this.#deps;
    const inUse = await users();
    if (inUse(image.id) !== undefined || (await this.#wanted()).has(image.id)) return;
    await images.remove(image.id, { force: true, inUse });
    const name = image.tags[0] ?? image.repoDigests[0] ?? '';
    log.info('removed an unused image', { image: name, id: image.id, bytes: image.sizeBytes });
  }

  async #wanted(): Promise<ReadonlySet<string>> {
    const ids = new Set<string>();
    for (const name of this.#deps.wanted()) {
      try {
        ids.add((await this.#deps.images.get(name)).id);
      } catch (error) {
        if (!isShoalError(error, 'not-found')) throw error;
      }
    }
    return ids;
  }
}
