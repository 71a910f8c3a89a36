import { imageSizes } from './sizes.ts';
import type { Image } from './types.ts';

export type GarbageSettings = Readonly<{
  /** No image is removed while the total size of all images is within this limit. */
  keepBytes: number;
  /** Minimum time that an image must be unused before it is removed. */
  unusedForMs: number;
}>;

/** Maps each image id to the time when it was last used, or first seen if it has not been used. */
export type LastUses = ReadonlyMap<string, number>;

/** Returns the updated last-use times. `usedAtMs` returns an image's most recent known use, if any. */
export function usesAt(
  images: readonly Image[],
  usedAtMs: (image: Image) => number | undefined,
  before: LastUses,
  nowMs: number,
): LastUses {
  return new Map(
    images.map((image) => {
      const knownMs = before.get(image.id) ?? nowMs;
      return [image.id, Math.max(knownMs, usedAtMs(image) ?? 0)];
    }),
  );
}

/**
 * Returns the images to remove so that the rest fit in `keepBytes`, least recently used first. Images that were built,
 * loaded or committed locally are kept. This host may have the only copy, which tasks on other nodes or future tasks
 * need.
 */
export function garbage(
  images: readonly Image[],
  lastUses: LastUses,
  nowMs: number,
  { keepBytes, unusedForMs }: GarbageSettings,
): readonly Image[] {
  const usedAtMs = ({ id }: Image) => lastUses.get(id) ?? nowMs;
  const candidates = images
    .filter((image) => !image.isLocallyCreated && nowMs - usedAtMs(image) >= unusedForMs)
    .sort((a, b) => usedAtMs(a) - usedAtMs(b) || (a.id < b.id ? -1 : 1));
  const removed = new Set<Image>();
  for (const image of candidates) {
    // Recompute the total size of the remaining images, because removing an image does not free the layers that it
    // shares.
    if (imageSizes(images.filter((each) => !removed.has(each))).totalBytes <= keepBytes) break;
    removed.add(image);
  }
  return [...removed];
}
