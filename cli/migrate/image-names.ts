import { withTag } from '../../shared/docker/reference.ts';
import type { Image } from './docker-types.ts';

const NO_NAME = '<none>';
export const namesOf = ({ RepoTags }: Image) =>
  (RepoTags ?? []).filter((name) => !name.startsWith(NO_NAME));

/** Reports whether the image has no repository digest, which means that no registry is known to have it. */
export function isLocal({ RepoDigests }: Image): boolean {
  return (RepoDigests ?? []).every((name) => name.startsWith(NO_NAME));
}

/** Reports whether `reference` refers to the image. The reference is an image ID, or a name with an optional tag. */
export function isCalled(image: Image, reference: string): boolean {
  return image.Id === reference || namesOf(image).includes(withTag(reference));
}
