import { DEFAULT_DOMAIN } from '../../shared/docker/reference.ts';

/** Returns the API host for the registry domain in an image reference. */
export function registryName(domain: string): string {
  return domain === DEFAULT_DOMAIN ? 'registry-1.docker.io' : domain;
}

/**
 * Returns the registry domain for a login address from the docker CLI, such as `https://index.docker.io/v1/` or
 * `registry.example:5000`.
 */
export function loginDomain(address: string): string {
  const host = address.replace(/^https?:\/\//, '').replace(/\/.*/s, '');
  return ['', 'index.docker.io', 'registry-1.docker.io'].includes(host) ? DEFAULT_DOMAIN : host;
}

/** Reports whether `host`, with or without a port, is a loopback address. Such registries are treated as insecure. */
export function isLoopback(host: string): boolean {
  const name = host.replace(/:\d+$/, '');
  return name === 'localhost' || name === '[::1]' || /^127(\.\d+){3}$/.test(name);
}
