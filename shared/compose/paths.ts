/** Resolves `path` against `directory` and removes `.` and `..` components. A leading `~` expands to `home`. */
export function absolutePath(directory: string, path: string, home = ''): string {
  const whole = /^~(\/|$)/.test(path)
    ? home + path.slice(1)
    : path.startsWith('/')
      ? path
      : `${directory}/${path}`;
  const parts: string[] = [];
  for (const part of whole.split('/')) {
    if (part === '..') parts.pop();
    else if (part !== '' && part !== '.') parts.push(part);
  }
  return `/${parts.join('/')}`;
}

export const directoryOf = (path: string) =>
  path.slice(0, Math.max(path.lastIndexOf('/'), 0)) || '/';
