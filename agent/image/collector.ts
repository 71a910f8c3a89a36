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
  settings: GarbageSettings;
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

/** Removes images that have been unused for a long time while the total image size exceeds the limit. */
export class ImageCollector {
  readonly #deps: ImageCollectorDeps;
  readonly #steps: ClockSteps;

  constructor(deps: ImageCollectorDeps) {
    this.#deps = deps;
    this.#steps = new ClockSteps(deps.clock);
  }

  async run(signal: AbortSignal): Promise<void> {
    const { settings, clock, log } = this.#deps;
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

  async collect(): Promise<void> {
    const { images, settings, users, file, clock, log } = this.#deps;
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
    for (const image of garbage(all, uses, nowMs, settings)) {
      // Check again that each image is unused, because new containers and tasks can appear during the removals.
      const now = await users();
      if (now(image.id) !== undefined || (await this.#wanted()).has(image.id)) continue;
      await images.remove(image.id, { force: true, inUse: now });
      const name = image.tags[0] ?? image.repoDigests[0] ?? '';
      log.info('removed an unused image', { image: name, id: image.id, bytes: image.sizeBytes });
    }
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
