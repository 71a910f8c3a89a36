/** Returns the 32-bit FNV-1a hash of a string. Stored objects hold such hashes, so the result must not change. */
export function hashOf(text: string): number {
  let hash = 0x811c9dc5;
  for (const character of text) hash = Math.imul(hash ^ character.charCodeAt(0), 0x01000193);
  return hash >>> 0;
}
