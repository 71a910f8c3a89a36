import { childOf, entriesOf, isList, type Node, withEntries } from './node.ts';
import { isWindowsPath, mountPathOf, withSlashes } from './paths.ts';

/** Matches the source of a bind in the short syntax. The target is absolute, so `v:/data:ro` remains a volume named v. */
const SHORT_SOURCE = /^(?:[A-Za-z]:[\\/]|[.~\\])[^:]*(?=:\/)/;

/**
 * Converts the bind sources of a service on Windows to POSIX paths. This must precede the merging of files, which splits the
 * short syntax at colons.
 */
export function withPosixBindSources(service: Node): Node {
  const volumes = childOf(service, 'volumes');
  if (volumes === undefined || !isList(volumes.value) || !isWindowsPath(volumes.place.directory))
    return service;
  const value = volumes.value.map(convertedVolume);
  return withEntries(service, [...entriesOf(service), ['volumes', { ...volumes, value }]]);
}

function convertedVolume(volume: Node): Node {
  if (typeof volume.value === 'string')
    return { ...volume, value: volume.value.replace(SHORT_SOURCE, posixSource) };
  const source = childOf(volume, 'source');
  if (childOf(volume, 'type')?.value !== 'bind' || typeof source?.value !== 'string') return volume;
  const value = posixSource(source.value);
  return withEntries(volume, [...entriesOf(volume), ['source', { ...source, value }]]);
}

const posixSource = (source: string) => withSlashes(mountPathOf(source));
