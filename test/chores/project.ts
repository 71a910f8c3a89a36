// The model of a Compose project, and the files that it stands for.

import { dump } from 'js-yaml';
import type { Image } from './images.ts';
import { PLACES, type PlaceName, ROW_FILES } from './places.ts';

export type Mount = Readonly<{
  place: PlaceName;
  /** Identifies the storage within the project. Mounts with the same value share it. */
  storage: string;
  target: string;
  isReadOnly?: true;
  /** Set if the service could write to the mount, but never does. */
  isUnused?: true;
}>;

export type Service = Readonly<{
  name: string;
  /** Absent in the example, whose Compose file is not generated. */
  image?: Readonly<{ of: Image; tag: string }>;
  replicas: number;
  isScalable: boolean;
  /** Whether the file has the key `replicas`. It then follows the scale commands. */
  declaresReplicas?: boolean;
  /** The value of a variable. */
  revision: number;
  mounts: readonly Mount[];
}>;

export type Project = Readonly<{
  stack: string;
  isExample: boolean;
  restart: 'always' | 'unless-stopped';
  services: readonly Service[];
}>;

/** A directory outside of all mounts, which every service has. */
export const CONTAINER_FILES: Mount = {
  place: 'container',
  storage: 'container',
  target: '/records',
};

export const mountsOf = ({ services }: Project): Mount[] => services.flatMap((one) => one.mounts);

export function composeFileOf(project: Project): string {
  const { stack, restart } = project;
  const services = project.services.map((service) => {
    const { name, image, replicas, declaresReplicas, revision } = service;
    const volumes = service.mounts.flatMap(({ place, storage, target, isReadOnly }) => {
      const source = PLACES[place].source?.(stack, storage);
      if (source === undefined) return [];
      return [source, target, isReadOnly && 'ro'].filter(Boolean).join(':');
    });
    const definition = {
      image: `${image?.of.repository}:${image?.tag}`,
      restart,
      environment: { REVISION: String(revision) },
      ...(volumes.length > 0 && { volumes }),
      ...(declaresReplicas && { deploy: { replicas } }),
    };
    return [name, definition];
  });
  const named = mountsOf(project).filter(({ place }) => PLACES[place].needs === 'volume-key');
  const volumes = Object.fromEntries(named.map(({ storage }) => [storage, null]));
  return dump(
    { services: Object.fromEntries(services), ...(named.length > 0 && { volumes }) },
    { noRefs: true },
  ).replaceAll(': null\n', ':\n');
}

/** Returns the sources of the binds that must exist before the first deployment. A path that ends in a slash is a directory. */
export function sourcesOf(project: Project): Readonly<Record<string, string>> {
  const entries = mountsOf(project).flatMap(({ place, storage }): [string, string][] => {
    const { needs, source } = PLACES[place];
    const path = source?.(project.stack, storage);
    if (needs === 'project-file') return [[`${path}/${ROW_FILES[0]}`, 'shipped\n']];
    return needs === 'project-directory' || needs === 'host-directory' ? [[`${path}/`, '']] : [];
  });
  return Object.fromEntries(entries);
}

/** Returns the model of examples/django. */
export function exampleProject(stack: string): Project {
  const media: Mount = { place: 'named', storage: 'media', target: '/app/media' };
  const service = (name: string, isScalable: boolean, mount: Mount): Service => ({
    name,
    replicas: 1,
    isScalable,
    revision: 1,
    mounts: [mount],
  });
  const services = [
    service('web', true, media),
    service('worker', true, media),
    // Compose cannot scale a service that publishes a port.
    service('nginx', false, media),
    service('db', false, {
      place: 'named',
      storage: 'postgres_data',
      target: '/var/lib/postgresql/data',
    }),
    service('redis', false, { place: 'databaseVolume', storage: 'redis-image', target: '/data' }),
  ];
  return { stack, isExample: true, restart: 'unless-stopped', services };
}
