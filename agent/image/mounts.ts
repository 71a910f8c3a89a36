import { parseReference, type Reference } from '../../shared/docker/reference.ts';
import { isPlaceholder } from './catalog.ts';
import type { Catalog } from './image-names.ts';

/** Maximum number of repositories that one push mounts layers from. Each adds a scope to the registry token request. */
const MAX_SOURCES = 8;

/**
 * Maps layer digests to other repositories on `target`'s registry that are known to have them. A push can then mount
 * those layers instead of uploading them.
 */
export function mountSources(
  target: Reference,
  layers: readonly string[],
  { named, contents }: Catalog,
): ReadonlyMap<string, string> {
  const wanted = new Set(layers);
  const found = new Map<string, string>();
  const sources = new Set<string>();
  for (const { name, pulled, targetDigest } of named) {
    if (!pulled || isPlaceholder(name)) continue;
    const { domain, path } = parseReference(name);
    if (domain !== target.domain || path === target.path) continue;
    if (!sources.has(path) && sources.size === MAX_SOURCES) continue;
    for (const { digest } of contents.get(targetDigest)?.manifest.layers ?? []) {
      if (!wanted.has(digest) || found.has(digest)) continue;
      found.set(digest, path);
      sources.add(path);
    }
  }
  return found;
}
