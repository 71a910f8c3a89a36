/** Resolves `path` against `directory` and returns a normalized absolute path. */
export function inDirectory(directory: string, path: string): string {
  return `/${partsOf(path.startsWith('/') ? path : `${directory}/${path}`).join('/')}`;
}

/** Like inDirectory(), but for a COPY destination. Keeps a trailing slash, which marks a directory. */
export function copyTarget(directory: string, path: string): string {
  const whole = inDirectory(directory, path);
  return /(^|\/)\.{0,2}$/.test(path) && whole !== '/' ? `${whole}/` : whole;
}

/**
 * Normalizes a path relative to the root of a context or stage. Returns `.` for the root. `..` cannot escape the root.
 */
export function insideRoot(path: string): string {
  return partsOf(path).join('/') || '.';
}

function partsOf(path: string): string[] {
  const parts: string[] = [];
  for (const part of path.split('/')) {
    if (part === '..') parts.pop();
    else if (part !== '' && part !== '.') parts.push(part);
  }
  return parts;
}
