// Locates the files that the server of a well-known database opens. A second server corrupts them.
import type { ContainerSpec } from '../../shared/gen/shoal/v1/objects.ts';
import { databaseOf } from '../../shared/model/service/database-of.ts';
import { type Database, SCRIPT_DIRECTORY } from '../../shared/model/service/databases.ts';
import { startsDatabase } from '../../shared/model/service/server-command.ts';
import { below, isWithin } from '../../shared/model/volume/bind-paths.ts';
import { SCRATCH_DIRECTORIES } from '../../shared/model/volume/classify.ts';
import { volumeKindOf } from '../../shared/model/volume/service-volumes.ts';
import { absolutePath } from '../../shared/project/compose/paths.ts';
import { databaseKindOf, dataDirectoryOf } from '../../shared/project/plan/database-kinds.ts';
import type { Write } from './written-data.ts';

/** A write that has the files of a database. `subpath` is their directory below the mount, and can contain templates. */
export type DatabaseFiles = Readonly<{ write: Write; subpath: string; database: Database }>;

/** The paths and the directory names at which servers commonly share other files. */
const OTHER_DIRECTORIES: readonly string[] = [
  ...SCRATCH_DIRECTORIES,
  SCRIPT_DIRECTORY,
  ...['etc', 'conf', 'conf.d', 'config', 'certs', 'ssl', 'tls', 'secrets', 'scripts', 'plugins'],
  ...['backup', 'backups', 'dump', 'dumps', 'archive', 'snapshots', 'import', 'export'],
];

/**
 * Returns those of a container's writes that have the files of its database. If no mount of the user has the data
 * directory, a configuration file can have moved it, so every mount of a server counts that has no other known purpose.
 */
export function databaseFilesOf(
  container: ContainerSpec | undefined,
  writes: readonly Write[],
): DatabaseFiles[] {
  const database = container && writes.length > 0 ? databaseOf(container) : undefined;
  if (container === undefined || database === undefined) return [];
  const targets = container.mounts.map(({ target }) => absolutePath('/', target));
  const known = dataDirectoriesOf(container, database).flatMap((directory) => {
    const [innermost] = targets
      .filter((target) => isWithin(target, directory))
      .sort((a, b) => b.length - a.length);
    return writes
      .filter((write) => targetOf(write) === innermost)
      .map((write) => ({ write, subpath: below(targetOf(write), directory), database }));
  });
  const isMounted = known.some(({ write }) => volumeKindOf(write.mount) !== 'image');
  if (isMounted || !startsDatabase(container, database)) return known;
  const others = writes.filter(
    (write) => !known.some((one) => one.write === write) && !hasOtherPurpose(targetOf(write)),
  );
  return [...known, ...others.map((write) => ({ write, subpath: '', database }))];
}

const targetOf = ({ mount }: Write): string => absolutePath('/', mount.target);

function dataDirectoriesOf(container: ContainerSpec, database: Database): readonly string[] {
  const service = {
    ...container,
    args: [...container.command, ...container.args],
    mounts: container.mounts.map(({ target, readOnly }) => ({
      target: absolutePath('/', target),
      isReadOnly: readOnly,
    })),
  };
  const kind = databaseKindOf(service);
  const path = kind && dataDirectoryOf(service, kind).path;
  return path === undefined ? database.directories : [path];
}

function hasOtherPurpose(target: string): boolean {
  const names = target.toLowerCase().split('/');
  return (
    /[^/]\.[a-z]{2,5}$/.test(target) ||
    OTHER_DIRECTORIES.some((one) =>
      one.startsWith('/') ? isWithin(one, target) : names.includes(one),
    )
  );
}
