import { isShoalError } from '../../shared/errors.ts';
import { findImage, holdKeyOf, holdName, isPlaceholder, type NamedImage } from './catalog.ts';

/** An image that a service's current or previous spec, or a retained release, names. */
export type NeededImage = Readonly<{
  /** Whether some node reports that the image is in no registry. */
  isUnpublished: boolean;
  /** Whether the managers have asked this node to keep a copy of an image that is in no registry. */
  isCopiedHere: boolean;
  /** Whether a service runs this image from a registry, and fewer than two live nodes have it. */
  isScarce?: boolean | undefined;
}>;

/** The needed images. A key is a manifest digest, or a tag or image id that a spec has without a digest. */
export type NeededImages = ReadonlyMap<string, NeededImage>;

export type HoldPlan = Readonly<{
  /** The holds to create or change. `pulled` is false for an image that is in no registry. */
  set: readonly Pick<NamedImage, 'name' | 'targetDigest' | 'pulled'>[];
  release: readonly NamedImage[];
}>;

const DIGEST = /^sha256:[0-9a-f]{64}$/;

/** Returns the changes after which exactly the needed images among `all` have a hold. */
export function planHolds(needed: NeededImages, all: readonly NamedImage[]): HoldPlan {
  const byTarget = Map.groupBy(all, ({ targetDigest }) => targetDigest);
  const byId = new Map(all.map((each) => [each.imageId, each]));
  const holds = new Map(all.map((each) => [holdKeyOf(each.name), each]));
  const set: HoldPlan['set'][number][] = [];
  for (const [key, { isCopiedHere }] of needed) {
    const found = DIGEST.test(key) ? (byTarget.get(key)?.[0] ?? byId.get(key)) : lookUp(key, all);
    if (found === undefined) continue;
    const { targetDigest } = found;
    const hold = holds.get(key)?.targetDigest === targetDigest ? holds.get(key) : undefined;
    const names = (byTarget.get(targetDigest) ?? []).filter(({ name }) => !isPlaceholder(name));
    // The names can be removed later, so an existing hold keeps the origin that it has recorded.
    const pulled =
      !isCopiedHere && names.every((each) => each.pulled) && (hold?.pulled ?? names.length > 0);
    if (hold?.pulled !== pulled) set.push({ name: holdName(key), targetDigest, pulled });
  }
  const release = [...holds].flatMap(([key, hold]) =>
    key === undefined || needed.has(key) ? [] : [hold],
  );
  return { set, release };
}

/** Returns the sorted digests of the held images that are in no registry and that specs name by digest. */
export function unpublishedHolds(all: readonly NamedImage[]): string[] {
  return all
    .filter(({ name, targetDigest, pulled }) => !pulled && name === holdName(targetDigest))
    .map(({ targetDigest }) => targetDigest)
    .sort();
}

/** Returns undefined also for an ambiguous id prefix, and for a reference that only the managers accept. */
function lookUp(reference: string, all: readonly NamedImage[]): NamedImage | undefined {
  try {
    return findImage(reference, all);
  } catch (error) {
    if (isShoalError(error, 'invalid-argument')) return undefined;
    throw error;
  }
}
