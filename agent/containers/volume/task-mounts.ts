// Decides which files of a volume can be data, from the way in which tasks mount the volume.
import { databaseOf } from '../../../shared/model/service/database-of.ts';
import { databaseOfDirectory } from '../../../shared/model/service/databases.ts';
import { below, isWithin } from '../../../shared/model/volume/bind-paths.ts';
import { isScratchTarget } from '../../../shared/model/volume/classify.ts';
import { dataPathsIn } from '../../../shared/model/volume/database-paths.ts';
import { isScratchBelow } from '../../../shared/model/volume/generated-files.ts';
import { CONTENT_PATH } from '../../../shared/shipped/archive.ts';
import type { Container } from '../runtime/types.ts';

/** A writable mount of a volume in a task's container. */
export type TaskMount = Readonly<{
  /** The mounted path in the volume. It is empty for the whole volume. */
  subpath: string;
  target: string;
  /** The targets of the container's other mounts below `target`. The runtime creates their mount points in the volume. */
  covered: readonly string[];
  /** `directory` if the mount has the data directory of a database, and `other` for another mount of a database. */
  database?: 'directory' | 'other' | undefined;
}>;

const withoutSlash = (path: string) => path.replace(/(?<=.)\/+$/, '');

/** Returns the writable mounts of local volumes in the containers of tasks, by volume. */
export function taskMountsOf(containers: readonly Container[]): Map<string, TaskMount[]> {
  const found = new Map<string, TaskMount[]>();
  for (const { config } of containers) {
    if (config.standalone !== undefined) continue;
    const { image, entrypoint: command, cmd: args, mounts, files } = config;
    for (const mount of mounts) {
      if (mount.type !== 'volume' || mount.readOnly || mount.clusterVolume) continue;
      const [target, subpath] = [withoutSlash(mount.target), mount.subpath ?? ''];
      const covered = [...mounts, ...files]
        .map((other) => withoutSlash(other.target))
        .filter((other) => other !== target && isWithin(target, other));
      const server = databaseOf({ image, command, args, mounts });
      const hasData = dataPathsIn(server, target, '').length > 0 || databaseOfDirectory(target);
      const database = server && (hasData ? 'directory' : 'other');
      const own: TaskMount = { subpath, target, covered, ...(database && { database }) };
      found.set(mount.name, [...(found.get(mount.name) ?? []), own]);
    }
  }
  return found;
}

/** Reports whether a mount is for the logs, caches or temporary files of a larger bind, such as `./logs:/app/logs` in `.`. */
export function isScratchMount({ subpath, target, database }: TaskMount): boolean {
  if (database !== undefined || !subpath.startsWith(`${CONTENT_PATH}/`)) return false;
  return isScratchBelow('/', below(CONTENT_PATH, subpath), true) && isScratchTarget(target);
}

/**
 * Reports whether a path of a volume holds no data for any of the mounts. Only the part of the path below a mount counts, so
 * `./tmp/db:/data` is data. `top` is the path in the volume that has all of its files.
 */
export function isDisposable(
  all: readonly TaskMount[],
  top: string,
  path: string,
  isDirectory: boolean,
): boolean {
  const mounts = all.filter((one) => !isScratchMount(one));
  if (mounts.some(({ subpath }) => isWithin(path, subpath))) return false;
  const around = mounts.filter(({ subpath }) => subpath === '' || isWithin(subpath, path));
  if (around.length === 0) return isScratchBelow('/', below(top, path), isDirectory);
  return around.every(({ subpath, target, covered, database }) => {
    const rest = below(subpath, path);
    if (covered.some((other) => isWithin(other, `${target}/${rest}`))) return true;
    // The transaction log of a database can be in a directory named `log`.
    return database === undefined && isScratchBelow(target, rest, isDirectory);
  });
}
