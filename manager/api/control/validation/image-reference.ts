import { isServiceImage } from '../../../../shared/docker/reference.ts';
import { invalid } from '../../../model/errors.ts';

const MAX_LENGTH = 1024;
const MAX_QUOTED_LENGTH = 512;

/**
 * Validates the syntax `[domain/]path[:tag][@digest]` of the OCI distribution specification. Whether the image exists
 * is checked only when a node pulls it.
 */
export function checkImageReference(image: string): void {
  if (image === '') throw invalid('ContainerSpec: image reference must be provided');
  if (image.length > MAX_LENGTH || !isServiceImage(image)) {
    throw invalid(
      `ContainerSpec: "${image.slice(0, MAX_QUOTED_LENGTH)}" is not a valid repository/tag`,
    );
  }
}
