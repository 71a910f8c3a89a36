// Locates the data of a service that runs a database.

import { repositoryOf } from '../../docker/reference.ts';
import { databaseOf } from '../../model/service/database-of.ts';
import {
  type Database,
  type DataLayout,
  POSTGRES,
  POSTGRES_HOME,
} from '../../model/service/databases.ts';
import { absolutePath } from '../compose/paths.ts';
import { type MountView, type ServiceView, variablesOf } from './service-view.ts';

/** A database whose image locates and initializes its data as the official image does. */
export type DatabaseKind = Database & Readonly<{ layout: DataLayout }>;

/** The fields of a service that locate its data. */
type Container = Pick<ServiceView, 'image' | 'args' | 'env'> &
  Readonly<{ mounts: readonly Pick<MountView, 'target' | 'isReadOnly'>[] }>;

export function databaseOfView({ image, args, mounts }: Container): Database | undefined {
  const targets = mounts.map(({ target, isReadOnly }) => ({ target, readOnly: isReadOnly }));
  return databaseOf({ image, args, mounts: targets });
}

/** Returns the database of a service if the layout of its data is known. Bitnami's images have other paths and variables. */
export function databaseKindOf(service: Container): DatabaseKind | undefined {
  const database = databaseOfView(service);
  const paths = [service.image, ...service.mounts.map(({ target }) => target)];
  return hasLayout(database) && !paths.some((one) => one.includes('bitnami'))
    ? database
    : undefined;
}

const hasLayout = (database: Database | undefined): database is DatabaseKind =>
  database?.layout !== undefined;

/** Returns the numbers of the version in an image's tag, such as `[17, 2]`. The result is empty for other tags. */
export function versionOf(image: string): number[] {
  const [, version] = /^[^@]*:v?(\d{1,4}(?:\.\d+)*)(?:[-_][^/@]*)?(?:@|$)/.exec(image) ?? [];
  return version?.split('.').map(Number) ?? [];
}

/** Returns the value of a variable, or of an option of the command if `name` starts with a dash. */
export function settingOf(service: Container, name: string): string | undefined {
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

export function dataDirectoryOf(service: Container, kind: DatabaseKind): DataDirectory {
  for (const setting of kind.layout.locators) {
    const value = settingOf(service, setting);
    if (value === undefined) continue;
    return { setting, path: /^\/[^$]*$/.test(value) ? absolutePath('/', value) : undefined };
  }
  const usual = kind.layout.directory;
  if (kind !== POSTGRES) return { path: usual };
  const major = postgresMajorOf(service);
  if (major !== undefined) return { path: major < 18 ? usual : `${POSTGRES_HOME}/${major}/docker` };
  return { path: service.mounts.some(({ target }) => target === usual) ? usual : POSTGRES_HOME };
}

/** The tags of other images start with their own version, such as that of an extension. */
export function postgresMajorOf({ image }: Container): number | undefined {
  if (/\/(postgres|postgis)$/.test(repositoryOf(image))) return versionOf(image)[0];
  const [, major] = /^[^@]*:(?:[^/@]*-)?pg(\d\d)\b/.exec(image) ?? [];
  return major === undefined ? undefined : Number(major);
}
