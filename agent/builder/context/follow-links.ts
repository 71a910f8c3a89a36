/** Maximum number of symlinks to follow. Matches the kernel's limit. */
const MAX_LINKS = 40;

/**
 * Returns the target of the symlink at a path, null if the file is not a symlink, or undefined if it does not exist.
 */
export type LinkAt = (segments: readonly string[]) => Promise<string | null | undefined>;

/**
 * Resolves a path inside a directory and returns its components, or undefined if it does not exist. Symlinks are
 * resolved as if the directory were `/`, so they cannot escape it.
 */
export async function followLinks(
  path: string,
  linkAt: LinkAt,
): Promise<readonly string[] | undefined> {
  const left = path.split('/').reverse();
  const found: string[] = [];
  let links = 0;
  while (left.length > 0) {
    const name = left.pop() as string;
    if (name === '..') found.pop();
    if (name === '' || name === '.' || name === '..') continue;
    const target = await linkAt([...found, name]);
    if (target === undefined) return undefined;
    if (target === null) {
      found.push(name);
      continue;
    }
    links += 1;
    if (links > MAX_LINKS) return undefined;
    if (target.startsWith('/')) found.length = 0;
    left.push(...target.split('/').reverse());
  }
  return found;
}
