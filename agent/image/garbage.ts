// Selects the images to remove automatically: pulled images above the `image-gc` limit, and the disposable images of
// deployments that the cluster no longer needs.
import { digestOfName } from '../../shared/docker/reference.ts';
import { holdKeyOf, isPlaceholder, type NamedImage } from './catalog.ts';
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

/** An image whose names were all created for deployments. */
export type DisposableImage = Readonly<{
  targetDigest: string;
  imageId: string;
  /** The names of the image, without its holds. */
  names: readonly NamedImage[];
}>;

type DisposalFacts = Readonly<{ nowMs: number; confirmedAtMs: number; isDiskLow?: boolean }>;

export type DisposalPlan = Readonly<{
  /** The names to mark as `deployed`. */
  deployed: readonly NamedImage[];
  /** The images to remove, unless a container or a task uses them. */
  due: readonly DisposableImage[];
  unneededSinceMs: ReadonlyMap<string, number>;
  /** The time at which the next image becomes due, or infinity. */
  nextAtMs: number;
}>;

/** How long an image waits for the submission of its deployment. */
const PENDING_MS = 24 * 3_600_000;
/** The same limit while the disk is nearly full. */
const SHORT_PENDING_MS = 3_600_000;
/** How long a deployed image must be unneeded. The list of needed images can lag behind the leader's confirmation. */
const SETTLE_MS = 5_000;
const MAX_RECHECK_MS = 300_000;

/** Returns the disposable images. They are identified by manifest, because several owners can have the same image ID. */
function disposableImages(all: readonly NamedImage[]): DisposableImage[] {
  const visible = all.filter(({ name }) => holdKeyOf(name) === undefined);
  return [...Map.groupBy(visible, ({ targetDigest }) => targetDigest)].flatMap(
    ([targetDigest, names]) =>
      names.every(({ disposal }) => disposal !== undefined)
        ? [{ targetDigest, imageId: names[0]?.imageId ?? '', names }]
        : [],
  );
}

/**
 * Decides which disposable images to remove. The holds among `all` must match the list of needed images. All times are
 * monotonic. `reported` has the digests that other nodes have reported as disposable.
 *
 * `before` has the time since which each digest has been unneeded. A pending image counts as deployed when it is needed
 * and has such an entry. Being needed is not enough, because an image that a new deployment has rebuilt can still leave
 * the history before that deployment is submitted.
 */
export function planDisposal(
  all: readonly NamedImage[],
  reported: ReadonlySet<string>,
  before: ReadonlyMap<string, number>,
  { nowMs, confirmedAtMs, isDiskLow }: DisposalFacts,
): DisposalPlan {
  const held = new Set(all.flatMap((each) => (holdKeyOf(each.name) ? [each.targetDigest] : [])));
  const deployed = all.filter(({ name, targetDigest, pulled, disposal }) => {
    if (isPlaceholder(name)) return false;
    if (disposal === 'pending') return held.has(targetDigest) && before.has(targetDigest);
    // This host has downloaded the image from the node that built it.
    const isCopy = pulled && digestOfName(name) !== undefined;
    return disposal === undefined && isCopy && reported.has(targetDigest);
  });
  const due: DisposableImage[] = [];
  const unneededSinceMs = new Map<string, number>();
  let nextAtMs = Number.POSITIVE_INFINITY;
  for (const image of disposableImages(all)) {
    if (held.has(image.targetDigest)) continue;
    const sinceMs = before.get(image.targetDigest) ?? nowMs;
    unneededSinceMs.set(image.targetDigest, sinceMs);
    const isPending = image.names.some(({ disposal }) => disposal === 'pending');
    const pendingMs = isDiskLow ? SHORT_PENDING_MS : PENDING_MS;
    const dueAtMs = sinceMs + (isPending ? pendingMs : SETTLE_MS);
    if (dueAtMs <= confirmedAtMs) due.push(image);
    else nextAtMs = Math.min(nextAtMs, dueAtMs);
  }
  return { deployed, due, unneededSinceMs, nextAtMs };
}

/** Returns the names, including the holds, of each image that this host has only as the second copy of an image from a registry. */
export function spareCopies(all: readonly NamedImage[]): NamedImage[][] {
  return [...Map.groupBy(all, ({ targetDigest }) => targetDigest).values()].filter(
    (names) =>
      names.some(({ isSpare }) => isSpare) &&
      names.every(({ name, pulled, isSpare }) => isSpare || (pulled && holdKeyOf(name))),
  );
}

/** Returns when to check a due image again that a container uses. The interval grows with the wait. */
export function recheckAtMs(unneededSinceMs: number, nowMs: number): number {
  return nowMs + Math.min(MAX_RECHECK_MS, (nowMs - unneededSinceMs) / 2);
}
