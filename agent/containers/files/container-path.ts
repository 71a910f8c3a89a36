import { ShoalError } from '../../../shared/errors.ts';

/**
 * Normalizes an API path like Docker does, to an absolute path without `..`. A trailing `/` or `/.` is preserved.
 * Either suffix causes a final symlink to be followed, and `/.` also selects the contents of the directory.
 */
export function absolutePath(path: string): string {
  if (path === '')
    throw new ShoalError('invalid-argument', 'missing required query parameter: path');
  if (path.includes('\0'))
    throw new ShoalError('invalid-argument', 'invalid path: contains a NUL byte');
  const names: string[] = [];
  for (const name of path.split('/')) {
    if (name === '..') names.pop();
    else if (name !== '' && name !== '.') names.push(name);
  }
  const clean = `/${names.join('/')}`;
  if (/(^|\/)\.$/.test(path)) return names.length === 0 ? '/.' : `${clean}/.`;
  return path.endsWith('/') && names.length > 0 ? `${clean}/` : clean;
}

/** Equivalent to Go's `filepath.Base`. Returns `/` for the root and `.` for a path that ends in `/.`. */
export function baseName(absolute: string): string {
  return /([^/]+)\/*$/.exec(absolute)?.[1] ?? '/';
}
