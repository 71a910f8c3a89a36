import { isTree } from '../../shared/compose/reader.ts';

const DOCKER_HUB = 'https://index.docker.io/v1/';

/**
 * Returns the image that a registry lookup, service create or service update refers to, or undefined for other
 * requests.
 */
export function imageOfCall(path: string, body: unknown): string | undefined {
  const asked = /^\/distribution\/(.+)\/json$/.exec(path)?.[1];
  if (asked !== undefined || !/^\/services\/(create$|[^/]+\/update\?)/.test(path)) return asked;
  const at = (value: unknown, key: string) => (isTree(value) ? value[key] : undefined);
  const image = at(at(at(body, 'TaskTemplate'), 'ContainerSpec'), 'Image');
  return typeof image === 'string' ? image : undefined;
}

/** Returns the key under which `docker login` stores the credentials for an image's registry. */
export function registryOf(image: string): string {
  const [first = '', ...rest] = image.split('/');
  const isHost = rest.length > 0 && /[.:]|^localhost$/.test(first);
  return isHost && first !== 'docker.io' ? first : DOCKER_HUB;
}
