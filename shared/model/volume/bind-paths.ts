/** Reports whether the absolute `path` is `directory` or lies below it. */
export const isWithin = (directory: string, path: string) =>
  path === directory || path.startsWith(directory === '/' ? '/' : `${directory}/`);

/** Reports whether the source of a mount is a path of the host, and not the name of a volume. */
export const isHostPath = (source: string) => source.startsWith('/');

/** Returns an absolute path without `.`, `..` and repeated or trailing slashes. */
export function normalizedPath(path: string): string {
  const parts: string[] = [];
  for (const part of path.split('/')) {
    if (part === '..') parts.pop();
    else if (part !== '' && part !== '.') parts.push(part);
  }
  return `/${parts.join('/')}`;
}

/** Returns the part of `path` below `directory`, which contains it. */
export const below = (directory: string, path: string) =>
  path.slice(directory.length).replace(/^\//, '');

/** Returns an absolute path as a Compose file in `directory` would write it, such as `./data` or `../conf`. */
export function relativeSource(directory: string, path: string): string {
  let [base, prefix] = [directory, '.'];
  while (!isWithin(base, path)) {
    base = base.slice(0, base.lastIndexOf('/')) || '/';
    prefix = prefix === '.' ? '..' : `${prefix}/..`;
  }
  return path === base ? prefix : `${prefix}/${below(base, path)}`;
}
