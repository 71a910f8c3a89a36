import { isTree } from '../../shared/project/compose/reader.ts';

/**
 * Returns the image that a registry lookup, a request for signatures, or a service create or update refers to, or
 * undefined for other requests. A lookup that only searches the nodes needs no login.
 */
export function imageOfCall(path: string, body: unknown): string | undefined {
  if (path.endsWith('?lookup=nodes')) return undefined;
  const requested =
    /^\/distribution\/(.+)\/(?:json|volumes)(?:\?|$)/.exec(path)?.[1] ??
    /^\/images\/(.+)\/(?:signatures|verify)$/.exec(path)?.[1];
  if (requested !== undefined || !/^\/services\/(create$|[^/]+\/update\?)/.test(path))
    return requested;
  const at = (value: unknown, key: string) => (isTree(value) ? value[key] : undefined);
  const image = at(at(at(body, 'TaskTemplate'), 'ContainerSpec'), 'Image');
  return typeof image === 'string' ? image : undefined;
}
