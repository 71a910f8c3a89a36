/** Reads a project with `docker compose config`, so that the tests do not depend on Shoal's own parser. */

import { execFile } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';

type Hook = Readonly<{ command: readonly string[] }>;
type FileReference = Readonly<{ source: string; target?: string }>;
type Attachment = Readonly<{
  aliases?: readonly string[];
  ipv4_address?: string;
  ipv6_address?: string;
  interface_name?: string;
}>;
export type Mount = Readonly<{ type: string; source?: string; target: string }>;
export type Ulimit = number | Readonly<{ hard: number }>;
export type Port = Readonly<{ target: number; published?: string; protocol: string }>;

/** The keys of a service that determine what to observe, in the canonical form that Compose prints. */
export type Service = Readonly<{
  image?: string;
  build?: Readonly<{
    context: string;
    dockerfile?: string;
    dockerfile_inline?: string;
    args?: Readonly<Record<string, string>>;
  }>;
  entrypoint?: readonly string[] | null;
  command?: readonly string[] | null;
  working_dir?: string;
  user?: string;
  group_add?: readonly string[];
  healthcheck?: Readonly<{ test?: readonly string[] }>;
  post_start?: readonly Hook[];
  pre_stop?: readonly Hook[];
  stop_signal?: string;
  restart?: string;
  scale?: number;
  deploy?: Readonly<{ replicas?: number; restart_policy?: Readonly<{ condition?: string }> }>;
  depends_on?: Readonly<Record<string, Readonly<{ condition: string }>>>;
  labels?: Readonly<Record<string, string>>;
  volumes?: readonly Mount[];
  volumes_from?: readonly string[];
  tmpfs?: readonly string[];
  secrets?: readonly FileReference[];
  configs?: readonly FileReference[];
  devices?: readonly Readonly<{ target: string }>[];
  sysctls?: Readonly<Record<string, string>>;
  ulimits?: Readonly<Record<string, Ulimit>>;
  container_name?: string;
  hostname?: string;
  links?: readonly string[];
  extra_hosts?: readonly string[];
  dns_search?: readonly string[];
  dns_opt?: readonly string[];
  network_mode?: string;
  networks?: Readonly<Record<string, Attachment | null>>;
  ports?: readonly Port[];
}>;

type Resources = Readonly<Record<string, Readonly<{ name: string; external?: boolean }>>>;

/** The content of a project's optional `compare.json`. */
type Settings = Readonly<{
  files?: readonly string[];
  profiles?: readonly string[];
  /** The subnets of external networks, by name. */
  subnets?: Readonly<Record<string, string>>;
}>;

export type Project = Readonly<{
  name: string;
  directory: string;
  files: readonly string[];
  profiles: readonly string[];
  services: Readonly<Record<string, Service>>;
  externalNetworks: readonly Readonly<{ name: string; subnet: string | undefined }>[];
  externalVolumes: readonly string[];
}>;

const DEFAULT_FILES = ['compose', 'docker-compose'].flatMap((name) =>
  ['yaml', 'yml'].map((extension) => `${name}.${extension}`),
);

export async function readProject(directory: string, env: NodeJS.ProcessEnv): Promise<Project> {
  const path = join(directory, 'compare.json');
  const settings: Settings = existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : {};
  const { files = [], profiles = [], subnets = {} } = settings;
  const selection = { name: basename(directory), files, profiles };
  const args = [...composeArguments(selection), 'config', '--format', 'json'];
  const options = { cwd: directory, env: { ...env, PWD: directory }, maxBuffer: 1 << 24 };
  const { stdout } = await promisify(execFile)('docker', args, options);
  const model: Pick<Project, 'services'> & { networks?: Resources; volumes?: Resources } =
    JSON.parse(stdout);
  const external = (resources: Resources = {}) =>
    Object.values(resources).flatMap(({ name, external }) => (external ? [name] : []));
  return {
    ...selection,
    directory,
    services: model.services,
    externalNetworks: external(model.networks).map((name) => ({ name, subnet: subnets[name] })),
    externalVolumes: external(model.volumes),
  };
}

/** Returns the arguments of `docker` that select a project. */
export function composeArguments(project: Pick<Project, 'name' | 'files' | 'profiles'>): string[] {
  return ['compose', '-p', project.name, ...selectionFlags(project, '-f')];
}

export function selectionFlags(
  { files, profiles }: Pick<Project, 'files' | 'profiles'>,
  fileFlag: string,
): string[] {
  return [
    ...files.flatMap((file) => [fileFlag, file]),
    ...profiles.flatMap((profile) => ['--profile', profile]),
  ];
}

/** Returns the files that Compose reads for a project, in order. */
export function composeFiles({ files, directory }: Project): readonly string[] {
  if (files.length > 0) return files;
  const first = (names: readonly string[]) =>
    names.filter((name) => existsSync(join(directory, name))).slice(0, 1);
  const overrides = DEFAULT_FILES.map((name) => name.replace('.', '.override.'));
  return [...first(DEFAULT_FILES), ...first(overrides)];
}

export function replicasOf(service: Service): number {
  return service.deploy?.replicas ?? service.scale ?? 1;
}

/** Reports whether another service waits for this service to complete. */
export function isOneShot({ services }: Project, name: string): boolean {
  return Object.values(services).some(
    ({ depends_on }) => depends_on?.[name]?.condition === 'service_completed_successfully',
  );
}

/** Returns the volumes and binds of a service, including those of `volumes_from`. */
export function mountsOf(project: Project, service: Service | undefined): Mount[] {
  const inherited = (service?.volumes_from ?? []).flatMap((entry) =>
    mountsOf(project, project.services[entry.split(':')[0] ?? '']),
  );
  return [...inherited, ...(service?.volumes ?? [])];
}

/** Returns the names and ports that two projects cannot use at the same time. */
export function exclusiveResources({ services }: Project): string[] {
  return Object.values(services).flatMap((service) => [
    ...(service.ports ?? []).map(({ published = 'any' }) => `port ${published}`),
    ...(service.container_name === undefined ? [] : [`container ${service.container_name}`]),
    ...(service.network_mode === 'host' ? ['host network'] : []),
  ]);
}
