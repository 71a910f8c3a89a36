/**
 * The first component in the names of the images that operators build or upload. RFC 2606 reserves the top-level domain,
 * so these names never hide an image of a registry.
 */
export const OWNERS_DOMAIN = 'scope.invalid';

/** Returns the name of an image without the domain and the owner, which the user has not written. */
export function withoutOwner(image: string): string {
  return image.startsWith(`${OWNERS_DOMAIN}/`) ? image.split('/').slice(2).join('/') : image;
}
