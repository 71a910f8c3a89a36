// Paths of a Compose project. A project on Windows has Windows paths, but the sources of mounts are always POSIX paths.

/** Matches the drive or the network share at the start of an absolute Windows path. */
const WINDOWS_ROOT = /^(?:[A-Za-z]:|\\\\[^\\/]+[\\/][^\\/]+)(?=[\\/]|$)/;
/** The first component of a network share's mount path. */
const SHARES = 'unc';

/** Reports whether `path` is an absolute Windows path. */
export const isWindowsPath = (path: string) => WINDOWS_ROOT.test(path);

export const withSlashes = (path: string) => path.replaceAll('\\', '/');

/** Returns the directory to which `~` expands. */
export const homeOf = (variables: Readonly<Record<string, string | undefined>>) =>
  variables.HOME ?? variables.USERPROFILE ?? '';

/**
 * Resolves `path` against `directory` and removes `.` and `..` components. A leading `~` expands to `home`. If `directory`
 * is a Windows path, a backslash also separates components, and the result is a Windows path.
 */
export function absolutePath(directory: string, path: string, home = ''): string {
  const [root] = WINDOWS_ROOT.exec(directory) ?? [];
  if (root !== undefined) return windowsPath(directory, root, path, home);
  const whole = /^~(\/|$)/.test(path)
    ? home + path.slice(1)
    : path.startsWith('/')
      ? path
      : `${directory}/${path}`;
  return `/${componentsOf(whole).join('/')}`;
}

function windowsPath(directory: string, ownRoot: string, path: string, home: string): string {
  const given = /^~([\\/]|$)/.test(path) ? home + path.slice(1) : path;
  const whole = isWindowsPath(given)
    ? given
    : `${/^[\\/]/.test(given) ? ownRoot : directory}\\${given}`;
  const [root = ''] = WINDOWS_ROOT.exec(whole) ?? [];
  const components = componentsOf(withSlashes(whole.slice(root.length)));
  return `${root.replace('/', '\\')}\\${components.join('\\')}`;
}

function componentsOf(path: string): string[] {
  const parts: string[] = [];
  for (const part of path.split('/')) {
    if (part === '..') parts.pop();
    else if (part !== '' && part !== '.') parts.push(part);
  }
  return parts;
}

export function directoryOf(path: string): string {
  if (isWindowsPath(path)) return absolutePath(path, '..');
  return path.slice(0, Math.max(path.lastIndexOf('/'), 0)) || '/';
}

/**
 * Returns the POSIX path that represents a local path in a mount. `C:\app` becomes `/c/app`, and `\\server\share` becomes
 * `/unc/server/share`. Other paths stay unchanged.
 */
export function mountPathOf(path: string): string {
  if (!isWindowsPath(path)) return path;
  const whole = withSlashes(absolutePath(path, '.'));
  const isShare = whole.startsWith('/');
  return absolutePath('/', isShare ? SHARES + whole : whole[0]?.toLowerCase() + whole.slice(2));
}

/** Reverses `mountPathOf`. Returns undefined if the mount path is on no drive or network share. */
export function windowsPathOf(mountPath: string): string | undefined {
  const [first = '', ...rest] = componentsOf(mountPath);
  if (/^[a-z]$/.test(first)) return `${first.toUpperCase()}:\\${rest.join('\\')}`;
  return first === SHARES && rest.length >= 2 ? `\\\\${rest.join('\\')}` : undefined;
}
