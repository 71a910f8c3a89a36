/**
 * Returns the key of a volume that a deployment derives from a path, such as `bind-data-0a1b2c3d` for `./data`. The
 * result must never change, because a redeployed stack finds its data by this name.
 */
export function derivedVolumeKey(prefix: string, path: string): string {
  // FNV-1a distinguishes paths that differ only in characters that a volume name cannot have.
  let hash = 0x811c9dc5;
  for (const byte of new TextEncoder().encode(path)) hash = Math.imul(hash ^ byte, 0x01000193);
  const words = path.slice(-60).match(/[a-zA-Z0-9]+/g) ?? [];
  return [prefix, ...words, (hash >>> 0).toString(16).padStart(8, '0')].join('-');
}
