import {
  digestOfName,
  splitReference,
  withoutDigest,
} from '../../../../shared/docker/reference.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import type { FoundImage } from '../../../image/found-image.ts';
import type { EngineDeps } from '../deps.ts';

type Deps = Pick<EngineDeps, 'images' | 'membership'>;
export type ForcedImage = Readonly<{ image: string; warnings: readonly string[] }>;

/**
 * Returns the image that a forced update gives a service that runs `current`. Docker does not pin an image that is in no
 * registry, so a forced update runs the build that the tag has now. An image from a registry keeps its digest.
 *
 * As when a service is created, a tag on this host precedes the tags on other nodes.
 */
export async function imageAfterForce(
  deps: Deps,
  current: string,
  signal: AbortSignal,
): Promise<ForcedImage> {
  const { images, membership } = deps;
  const unchanged = { image: current, warnings: [] };
  const digest = digestOfName(current);
  if (digest === undefined || splitReference(current).tag === undefined) return unchanged;
  if (!(await images.isUnpublished(digest))) return unchanged;
  const tag = withoutDigest(current);
  const [here, onOthers] = await Promise.all([
    images.named(tag),
    membership.findImage(tag, signal),
  ]);
  const elsewhere = onOthers?.isPulled === false ? onOthers : undefined;
  const found = here ?? elsewhere;
  if (found === undefined) return unchanged;
  const isNext =
    found.digest !== digest && (await replaces(deps, found, found === here, digest, signal));
  const image = isNext ? `${tag}@${found.digest}` : current;
  if (!isNext && found.digest !== digest) {
    const warning = `image ${tag} is older than the build that the service runs, so the service keeps its build. To switch, update the service with --image ${tag}.`;
    return { image, warnings: [warning] };
  }
  if (elsewhere === undefined || !isNewer(elsewhere, found)) return { image, warnings: [] };
  const warning = `image ${tag} has a newer build on another node, but the service uses the build on this manager. To switch, update the service with --image ${tag}@${elsewhere.digest}.`;
  return { image, warnings: [warning] };
}

/**
 * Reports whether `found` is a successor of the running image. An older image is a successor only if this host had the
 * running image under a tag of its own. Otherwise the tag is left over from an earlier build.
 */
async function replaces(
  { images, membership }: Deps,
  found: FoundImage,
  isHere: boolean,
  runningDigest: string,
  signal: AbortSignal,
): Promise<boolean> {
  const local = await images.get(runningDigest).catch((error: unknown) => {
    if (isShoalError(error, 'not-found')) return undefined;
    throw error;
  });
  if (isHere && local?.isLocallyCreated) return true;
  const running = local ?? (await membership.findImage(runningDigest, signal));
  return running === undefined || !isNewer(running, found);
}

function isNewer(a: Pick<FoundImage, 'createdAt'>, b: Pick<FoundImage, 'createdAt'>): boolean {
  return (Date.parse(a.createdAt) || 0) > (Date.parse(b.createdAt) || 0);
}
