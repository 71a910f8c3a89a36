import { DEFAULT_DOMAIN, qualifyReference } from './reference.ts';

const DOCKER_HUB = 'https://index.docker.io/v1/';

/**
 * A field of the JSON in `X-Registry-Auth` that is not in Docker's API. If it is true, the login does not replace one that
 * the service has stored for the image's registry.
 */
export const FALLBACK_LOGIN_FIELD = 'fallback';

/** Returns the key under which `docker login` stores the credentials for an image's registry. */
export function registryOf(image: string): string {
  const { domain } = qualifyReference(image);
  return domain === DEFAULT_DOMAIN ? DOCKER_HUB : domain;
}

/** Returns the key for a registry that a user names, with or without a scheme and a path. */
export function loginKey(address: string): string {
  const host = address.replace(/^https?:\/\//, '').replace(/\/.*/s, '');
  return [DEFAULT_DOMAIN, 'index.docker.io', 'registry-1.docker.io'].includes(host)
    ? DOCKER_HUB
    : host;
}
