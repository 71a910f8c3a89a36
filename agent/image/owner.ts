// Operators without the hosts permission can build and upload images. Everything that they store belongs to an owner,
// which is derived from their scope. An owner's images have names that no other owner and no registry can have.
import { OWNERS_DOMAIN } from '../../shared/access/owned-images.ts';
import { parseReference } from '../../shared/docker/reference.ts';
import { ShoalError } from '../../shared/errors.ts';
import type { NewNames } from './types.ts';

const ID_DIGITS = 12;

/** Returns the repository in which an owner's image is stored. Throws `invalid-argument` for an invalid name. */
export function ownedRepository(owner: string | undefined, repository: string): string {
  const { path, tag, digest } = parseReference(repository);
  if (digest !== undefined || (tag !== undefined && repository.endsWith(`:${tag}`))) {
    throw new ShoalError('invalid-argument', `repository ${repository} must have no tag or digest`);
  }
  return owner === undefined ? repository : `${OWNERS_DOMAIN}/${owner}/${path.split('/').at(-1)}`;
}

/** Returns the name of a service's image. The tag is derived from the ID, so only a changed image restarts tasks. */
export function contentName(repository: string, imageId: string): string {
  return `${repository}:${shortId(imageId)}`;
}

/** Returns the references among the names for a built image. The name of a service's image is not known in advance. */
export function referencesOf(names: NewNames): readonly string[] {
  return 'repository' in names ? [] : names;
}

/** Returns the name of a base image that an owner's build pulled. */
export function baseImageName(owner: string, imageId: string): string {
  return contentName(`${OWNERS_DOMAIN}/${owner}/base/image`, imageId);
}

/**
 * Reports whether an owner stored the image with this name. Names with a digest do not count, because a node creates
 * them for any image that a service refers to.
 */
export function isOwnedBy(owner: string, name: string): boolean {
  return name.startsWith(`${OWNERS_DOMAIN}/${owner}/`) && !name.includes('@');
}

function shortId(digest: string): string {
  return digest.slice('sha256:'.length, 'sha256:'.length + ID_DIGITS);
}
