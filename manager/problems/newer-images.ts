// The advice about the images of a stack, from the results of `image-checks.ts`.

import { withoutDigest } from '../../shared/docker/reference.ts';
import { STACK_IMAGE_LABEL, STACK_LABEL } from '../../shared/labels/names.ts';
import { problemId } from '../../shared/problems/problem.ts';
import { labelFilterKey } from '../store/indexes.ts';
import { type Facts, type Findings, UNCHANGED } from './finding.ts';
import { checksImages, movableImage } from './image-checks.ts';

export const IMAGE_KINDS = ['image-newer', 'image-unchecked'] as const;

/** Returns at most one finding. A result counts only while its service has the image that was checked. */
export function imageFindings({ view, imageChecks }: Facts, stack: string): Findings {
  if (!checksImages(view)) return {};
  const services = view.byKey('service', 'label', labelFilterKey(`${STACK_LABEL}=${stack}`));
  if (imageChecks === undefined) {
    // A new leader keeps the advice until its first check, for as long as the stack runs the same images.
    const kept = IMAGE_KINDS.filter((kind) => {
      const writtenAtMs = view.get('alert', problemId(kind, stack))?.meta?.updatedAtMs;
      const isOlder = ({ meta }: (typeof services)[number]) =>
        (meta?.updatedAtMs ?? 0) <= (writtenAtMs ?? 0);
      return writtenAtMs !== undefined && services.some(movableImage) && services.every(isOlder);
    });
    return Object.fromEntries(kept.map((kind) => [kind, UNCHANGED]));
  }
  const results = services
    .flatMap((service) => {
      const check = imageChecks.get(service.id);
      if (check === undefined || check.image !== movableImage(service)) return [];
      const isPinned = service.spec?.labels[STACK_IMAGE_LABEL]?.includes('@');
      return {
        ...check,
        isPinned,
        service: service.spec?.name ?? '',
        tag: withoutDigest(check.image),
      };
    })
    .sort((a, b) => (a.service < b.service ? -1 : 1));
  const moved = results.flatMap((one) => ('digest' in one ? one : []));
  const failed = results.flatMap((one) => ('error' in one ? one : []));
  const tags = (some: readonly Readonly<{ tag: string }>[]) =>
    [...new Set(some.map(({ tag }) => tag))].join(', ');
  const failure =
    failed[0] && `cannot check for a newer image of ${tags(failed)}: ${failed[0].error}`;
  const [first] = moved;
  if (first === undefined) return failure ? { 'image-unchecked': { cause: failure } } : {};
  const pinned = (some: typeof moved) =>
    [...new Set(some.map(({ tag, digest }) => `${tag}@${digest}`))].join(' and ');
  const inFile = moved.filter(({ isPinned }) => isPinned);
  const flag = inFile.length < moved.length ? ' with --pull always' : '';
  // A manual deployment would pause following, and no deployment changes a digest that the file names.
  const action = view.get('gitSource', stack)
    ? `name the new image in the Compose file, as in ${pinned(moved)}, and push the change`
    : inFile.length > 0
      ? `name the new image in the Compose file, as in ${pinned(inFile)}, and deploy the project again${flag}`
      : `deploy the project again${flag}, or update one service, as in "shoal service update ${first.service} --image ${pinned([first])}"`;
  return {
    'image-newer': {
      cause: [`a newer image exists for ${tags(moved)}`, failure ?? []].flat().join(', and Shoal '),
      remedy: `${action}. Back up a database first`,
    },
  };
}
