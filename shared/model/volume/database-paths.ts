import type { Database } from '../service/databases.ts';
import { below, isWithin } from './bind-paths.ts';

/** Returns the paths in a volume that are usual data directories of a database, if its `subpath` is mounted at `target`. */
export function dataPathsIn(
  database: Database | undefined,
  target: string,
  subpath: string,
): string[] {
  const { directories = [], layout } = database ?? {};
  const mountPoint = target.replace(/(?<=.)\/+$/, '');
  return [...new Set([...directories, ...(layout ? [layout.directory] : [])])]
    .filter((directory) => isWithin(mountPoint, directory))
    .map((directory) => [subpath, below(mountPoint, directory)].filter(Boolean).join('/'));
}
