import { ownerOf } from '../../../../shared/access/io/image-owner.ts';
import { OWNERS_DOMAIN } from '../../../../shared/access/owned-images.ts';
import type { ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { type Context, type Finding, ownsService, setting, workload } from './rules.ts';

/** Nodes resolve such a name as the prefix of an ID, so a few guesses would find every image of a node. */
const SHORT_ID = /^(sha256:)?[0-9a-f]{1,11}$/;

/** Rule for an image. The builds and uploads of other scopes are restricted. */
export function image(reference: string, context: Context): Finding[] {
  const reason = SHORT_ID.test(reference)
    ? `the image ${reference}, which can match the ID of any image. Add a tag to the name`
    : isForeign(reference, context)
      ? `the image ${reference}, which was built or uploaded in another scope`
      : undefined;
  return [...workload(reference), ...(reason === undefined ? [] : [setting('unscoped', reason)])];
}

/**
 * The users and tokens of one team can have different scopes. A repository therefore also belongs to every scope with a
 * service or a release that uses it.
 */
function isForeign(reference: string, context: Context): boolean {
  const repository = repositoryOf(reference);
  const [domain = '', owner] = repository.split('/');
  if (domain.toLowerCase() !== OWNERS_DOMAIN || owner === ownerOf(context.caller)) return false;
  const isOwnUser = (spec: ServiceSpec | undefined) =>
    imagesOf(spec).some((one) => repositoryOf(one) === repository) && ownsService(context, spec);
  const { view } = context;
  return !(
    Iterator.from(view.all('service')).some((one) =>
      [one.spec, one.previousSpec].some(isOwnUser),
    ) || Iterator.from(view.all('releaseSpec')).some(({ service }) => isOwnUser(service))
  );
}

function imagesOf(spec: ServiceSpec | undefined): string[] {
  return [spec?.task?.container, ...(spec?.preStart?.steps ?? [])].map((one) => one?.image ?? '');
}

function repositoryOf(reference: string): string {
  return reference.replace(/[:@].*/s, '');
}
