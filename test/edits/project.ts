// The model of a Compose project, and its files.

export type Mount = {
  kind: 'named' | 'bind' | 'anonymous';
  /** The volume's key, or the bind's directory in the project. An anonymous volume ignores it. */
  source: string;
  path: string;
  isReadOnly?: boolean;
};
export type Port = { published: number; isLoopback: boolean; isUdp?: boolean };
/** `name` replaces the name that Compose derives from the network's key. */
export type Network = { isInternal: boolean; name?: string };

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
  /** The port on which the program listens. The default is 80. */
  listensOn?: number;
  /** The target of the route and of the published ports, if it is not the port of the program. */
  targetPort?: number;
  routeProtocol?: string;
  /** The keys of the service's networks besides `default`. */
  networks: string[];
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
  networks: Record<string, Network>;
};

/** The directory in a container that has its configs and read-only binds. */
export const SETTINGS = '/settings';
/** The file with which the project fills a writable bind. */
export const SEED_FILE = 'seed';
/** The variable with which the program's first page hangs (`hang`) or returns 500 (`error`), or the program exits (`exit`). */
export const FAULT_VARIABLE = 'FAULT';
export const OVERRIDE_FILE = 'compose.override.yaml';

export const listeningPort = ({ listensOn = 80 }: Service): number => listensOn;
const targetOf = (service: Service) => service.targetPort ?? listeningPort(service);

/** Returns the name that a network has in the cluster. */
export function networkName({ networks }: Project, stack: string, key: string): string {
  return networks[key]?.name ?? `${stack}_${key}`;
}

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
    networks: Object.fromEntries(
      Object.entries(project.networks)
        .filter(([key]) => services.some(({ networks }) => networks.includes(key)))
        .map(([key, { isInternal, name }]) => [key, { internal: isInternal, name }]),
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
  const { listensOn, networks, routeProtocol: protocol } = service;
  const port = targetOf(service);
  const update = { monitor: '100ms', ...(service.startsFirst && { order: 'start-first' }) };
  return {
    image,
    ...(service.alwaysPulls && { pull_policy: 'always' }),
    ...((argument || listensOn) && { command: [String(listeningPort(service)), argument ?? ''] }),
    ...(networks.length > 0 && { networks: ['default', ...networks] }),
    ...(label && { labels: { note: label } }),
    ...(memoryMiB && { mem_limit: `${memoryMiB}m` }),
    restart: 'always',
    stop_grace_period: '0s',
    environment: service.environment,
    ports: service.ports.map(
      ({ published, isLoopback, isUdp }) =>
        `${isLoopback ? '127.0.0.1:' : ''}${published}:${port}${isUdp ? '/udp' : ''}`,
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
    ...(hostNames.length > 0 && { 'x-http': { host: hostNames, port, protocol, redirect: false } }),
    deploy: { replicas, update_config: update, rollback_config: update },
  };
}

function overrideOf(project: Project): object {
  const entries = project.services.flatMap((service) => {
    const { name, override } = service;
    if (override === undefined) return [];
    const { port, variable, mount } = override;
    const entry = {
      ...(port && { ports: [`${port}:${targetOf(service)}`] }),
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
