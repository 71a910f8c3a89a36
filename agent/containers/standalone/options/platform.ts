import { ShoalError } from '../../../../shared/errors.ts';
import { parsePlatform } from '../../../image/manifest.ts';
import type { Image } from '../../../image/types.ts';

/**
 * Throws Docker's `not-found` error if the image does not match `--platform`. Clients then pull the right image and
 * retry.
 */
export function checkPlatform(image: Image, name: string, requested: string): void {
  if (requested === '') return;
  const { os, architecture } = parsePlatform(requested, image);
  if (os === image.os && architecture === image.architecture) return;
  throw new ShoalError(
    'not-found',
    `image with reference ${name} was found but does not provide the specified platform (${requested})`,
  );
}
