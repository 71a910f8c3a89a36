import { DEFAULT_DOMAIN, qualifyReference } from '../../shared/docker/reference.ts';
import { isTree } from '../../shared/project/compose/reader.ts';

const DOCKER_HUB = 'https://index.docker.io/v1/';

/**
 * Returns the image that a registry lookup, service create or service update refers to, or undefined for other
 * requests.
 */
export function imageOfCall(path: string, body: unknown): string | undefined {
  const requested = /^\/distribution\/(.+)\/(?:json|volumes)(?:\?|$)/.exec(path)?.[1];
  if (requested !== undefined || !/^\/services\/(create$|[^/]+\/update\?)/.test(path))
    return requested;
  const at = (value: unknown, key: string) => (isTree(value) ? value[key] : undefined);
  const image = at(at(at(body, 'TaskTemplate'), 'ContainerSpec'), 'Image');
  return typeof image === 'string' ? image : undefined;
}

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
