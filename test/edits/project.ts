// The model of a Compose project, and its files.

export type Mount = {
  kind: 'named' | 'bind' | 'anonymous';
  /** The volume's key, or the bind's directory in the project. An anonymous volume ignores it. */
  source: string;
  path: string;
  isReadOnly?: boolean;
};
export type Port = { published: number; isLoopback: boolean };

export type Service = {
  name: string;
  image: string;
  alwaysPulls?: boolean;
  replicas?: number;
  /** An argument of the command, which the program ignores. */
  argument?: string;
  label?: string;
  memoryMiB?: number;
  startsFirst?: boolean;
  mounts: Mount[];
  ports: Port[];
  hostNames: string[];
  /** A value of null takes the variable from `.env`, and leaves it unset if `.env` lacks it. */
  environment: Record<string, string | null>;
  secrets: string[];
  /** The configs, and the files that are bound read-only. Both appear in `SETTINGS`. */
  settings: { name: string; isBind: boolean }[];
  /** The service's entry in `compose.override.yaml`. */
  override?: { port?: number; variable?: string; mount?: Mount };
};

export type Project = {
  services: Service[];
  /** The content of `.env`. */
  variables: Record<string, string>;
  hasEnvFile: boolean;
  hasOverrideFile: boolean;
  /** The files of secrets, configs and binds, by their path in the project. */
  files: Record<string, string>;
  /** The `name` of those volumes that have one, by key. */
  volumeNames: Record<string, string>;
};

/** The directory in a container that has its configs and read-only binds. */
export const SETTINGS = '/settings';
/** The file with which the project fills a writable bind. */
export const SEED_FILE = 'seed';
/** The variable with which a version of a service accepts requests for its first page, and never responds. */
export const HANG_VARIABLE = 'HANG';
export const OVERRIDE_FILE = 'compose.override.yaml';

/** Returns the files of the project by path. JSON is valid YAML. */
export function filesOf(project: Project, stack: string): Record<string, string> {
  const { services, variables, hasEnvFile, hasOverrideFile, files } = project;
  const settings = services.flatMap((service) => service.settings);
  const fromFiles = (names: readonly string[]) =>
    Object.fromEntries(names.map((name) => [name, { file: `./${name}` }]));
  const compose = {
    name: stack,
    services: Object.fromEntries(services.map((service) => [service.name, entryOf(service)])),
    volumes: declarations(
      project,
      services.flatMap(({ mounts }) => mounts),
    ),
    secrets: fromFiles(services.flatMap(({ secrets }) => secrets)),
    configs: fromFiles(settings.filter(({ isBind }) => !isBind).map(({ name }) => name)),
  };
  const lines = Object.entries(variables).map(([name, value]) => `${name}=${value}\n`);
  return {
    ...files,
    'compose.yaml': JSON.stringify(compose, undefined, 1),
    ...(hasEnvFile && { '.env': lines.join('') }),
    ...(hasOverrideFile && { [OVERRIDE_FILE]: JSON.stringify(overrideOf(project), undefined, 1) }),
  };
}

function entryOf(service: Service): object {
  const { image, argument, label, memoryMiB, replicas, hostNames, settings } = service;
  const update = { monitor: '100ms', ...(service.startsFirst && { order: 'start-first' }) };
  return {
    image,
    ...(service.alwaysPulls && { pull_policy: 'always' }),
    ...(argument && { command: [argument] }),
    ...(label && { labels: { note: label } }),
    ...(memoryMiB && { mem_limit: `${memoryMiB}m` }),
    restart: 'always',
    stop_grace_period: '0s',
    environment: service.environment,
    ports: service.ports.map(
      ({ published, isLoopback }) => `${isLoopback ? '127.0.0.1:' : ''}${published}:80`,
    ),
    volumes: [
      ...service.mounts.map(mountText),
      ...settings
        .filter(({ isBind }) => isBind)
        .map(({ name }) => `./${name}:${SETTINGS}/${name}:ro`),
    ],
    secrets: service.secrets,
    configs: settings
      .filter(({ isBind }) => !isBind)
      .map(({ name }) => ({ source: name, target: `${SETTINGS}/${name}` })),
    ...(hostNames.length > 0 && { 'x-http': { host: hostNames, port: 80, redirect: false } }),
    deploy: { replicas, update_config: update, rollback_config: update },
  };
}

function overrideOf(project: Project): object {
  const entries = project.services.flatMap(({ name, override }) => {
    if (override === undefined) return [];
    const { port, variable, mount } = override;
    const entry = {
      ...(port && { ports: [`${port}:80`] }),
      ...(variable && { environment: { [variable]: 'value-0' } }),
      ...(mount && { volumes: [mountText(mount)] }),
    };
    return [[name, entry] as const];
  });
  const mounts = project.services.flatMap(({ override }) => override?.mount ?? []);
  return { services: Object.fromEntries(entries), volumes: declarations(project, mounts) };
}

function mountText({ kind, source, path, isReadOnly }: Mount): string {
  if (kind === 'anonymous') return path;
  return `${kind === 'bind' ? './' : ''}${source}:${path}${isReadOnly ? ':ro' : ''}`;
}

function declarations({ volumeNames }: Project, mounts: readonly Mount[]): object {
  const keys = mounts.filter(({ kind }) => kind === 'named').map(({ source }) => source);
  return Object.fromEntries(keys.map((key) => [key, { name: volumeNames[key] }]));
}
