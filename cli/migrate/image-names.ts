import type { ImageJson } from '../../shared/docker/api/engine.ts';
import { withTag } from '../../shared/docker/reference.ts';

const NO_NAME = '<none>';
export const namesOf = ({ RepoTags }: ImageJson) =>
  (RepoTags ?? []).filter((name) => !name.startsWith(NO_NAME));

/** Reports whether the image has no repository digest, which means that no registry is known to have it. */
export function isLocal({ RepoDigests }: ImageJson): boolean {
  return (RepoDigests ?? []).every((name) => name.startsWith(NO_NAME));
}

/** Reports whether `reference` refers to the image. The reference is an image ID, or a name with an optional tag. */
export function matchesReference(image: ImageJson, reference: string): boolean {
  return image.Id === reference || namesOf(image).includes(withTag(reference));
}
