// Describes how the official database images locate and initialize their data.

import { repositoryOf } from '../../docker/reference.ts';
import { absolutePath } from '../compose/paths.ts';
import { type ServiceView, variablesOf } from './service-view.ts';

export type DatabaseKind = Readonly<{
  /** The last parts of the repositories, including those of images that are built on the official one. */
  images: readonly string[];
  /** The default data directories, and the paths at which they are usually mounted. */
  directories: readonly string[];
  /** The options and variables that select the data directory, in the order of their precedence. */
  locators: readonly string[];
  /** Matches the variables that the image applies only to an empty data directory. */
  initial?: RegExp;
  /** Whether the image runs the files in `SCRIPT_DIRECTORY`, which it does only for an empty data directory. */
  runsScripts?: true;
  /** Whether only a new major version changes the format of the data. */
  hasStableMinors?: true;
}>;

export const SCRIPT_DIRECTORY = '/docker-entrypoint-initdb.d';

const POSTGRES: DatabaseKind = {
  images: ['postgres', 'postgis', 'pgvector', 'timescaledb'],
  directories: ['/var/lib/postgresql/data', '/var/lib/postgresql'],
  locators: ['-D', 'PGDATA'],
  initial: /^POSTGRES_(PASSWORD|USER|DB|INITDB_ARGS|INITDB_WALDIR|HOST_AUTH_METHOD)(_FILE)?$/,
  runsScripts: true,
  hasStableMinors: true,
};

export const REDIS: DatabaseKind = {
  images: ['redis', 'valkey'],
  directories: ['/data'],
  locators: ['--dir'],
};

export const RABBITMQ: DatabaseKind = {
  images: ['rabbitmq'],
  directories: ['/var/lib/rabbitmq', '/var/lib/rabbitmq/mnesia'],
  locators: ['RABBITMQ_MNESIA_DIR', 'RABBITMQ_MNESIA_BASE'],
  initial: /^RABBITMQ_DEFAULT_(USER|PASS|VHOST)$/,
};

const KINDS: readonly DatabaseKind[] = [
  POSTGRES,
  REDIS,
  RABBITMQ,
  {
    images: ['mysql', 'mariadb'],
    directories: ['/var/lib/mysql'],
    locators: ['--datadir'],
    initial: /^(MYSQL|MARIADB)_((ROOT_)?PASSWORD(_HASH)?|USER|DATABASE|ROOT_HOST)(_FILE)?$/,
    runsScripts: true,
  },
  {
    images: ['mongo'],
    directories: ['/data/db'],
    locators: ['--dbpath'],
    initial: /^MONGO_INITDB_(ROOT_USERNAME|ROOT_PASSWORD|DATABASE)(_FILE)?$/,
    runsScripts: true,
  },
];

/** Returns the database that a service runs. An image that a project builds is recognized by the path of its data. */
export function databaseKindOf({ image, mounts }: ServiceView): DatabaseKind | undefined {
  const name = repositoryOf(image)?.split('/').at(-1) ?? '';
  // Bitnami's images have the same names, but other paths and variables.
  if (image.includes('bitnami')) return undefined;
  const isMounted = (kind: DatabaseKind) =>
    kind !== REDIS &&
    mounts.some(({ target, isReadOnly }) => !isReadOnly && kind.directories.includes(target));
  return KINDS.find(({ images }) => images.includes(name)) ?? KINDS.find(isMounted);
}

/** Returns the numbers of the version in an image's tag, such as `[17, 2]`. The result is empty for other tags. */
export function versionOf(image: string): number[] {
  const [, version] = /^[^@]*:v?(\d{1,4}(?:\.\d+)*)(?:[-_][^/@]*)?(?:@|$)/.exec(image) ?? [];
  return version?.split('.').map(Number) ?? [];
}

/** Returns the value of a variable, or of an option of the command if `name` starts with a dash. */
export function settingOf(service: ServiceView, name: string): string | undefined {
  if (!name.startsWith('-')) return variablesOf(service).get(name) || undefined;
  // A shell's script has the options inside one argument.
  const words = service.args.flatMap((word) => word.trim().split(/\s+/));
  const at = words.findLastIndex((word) => word === name || word.startsWith(`${name}=`));
  if (at < 0) return undefined;
  const value = words[at] === name ? words[at + 1] : words[at]?.slice(name.length + 1);
  return value?.replace(/^(["'])(.*)\1$/, '$2');
}

/** `setting` is absent for the default. `path` is absent if only the running task can resolve the setting. */
export type DataDirectory = Readonly<{ setting?: string; path: string | undefined }>;

export function dataDirectoryOf(service: ServiceView, kind: DatabaseKind): DataDirectory {
  for (const setting of kind.locators) {
    const value = settingOf(service, setting);
    if (value === undefined) continue;
    return { setting, path: /^\/[^$]*$/.test(value) ? absolutePath('/', value) : undefined };
  }
  const [usual = '', parent = ''] = kind.directories;
  if (kind === RABBITMQ) return { path: parent };
  if (kind !== POSTGRES) return { path: usual };
  // From version 18, the image has a directory for each major version.
  const [major] = repositoryOf(service.image)?.endsWith('/postgres')
    ? versionOf(service.image)
    : [];
  if (major !== undefined) return { path: major < 18 ? usual : `${parent}/${major}/docker` };
  return { path: service.mounts.some(({ target }) => target === usual) ? usual : parent };
}
