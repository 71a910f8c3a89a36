// The Compose file of the stack that the operator runs.
import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';

export const STACK = 'shop';
export const SITE = 'shop.test';
export const IMAGES = { shop: 'chaos-shop:1', etcd: 'chaos-etcd:1' } as const;
export const ETCD_PORT = 2379;
export const SLOTS = [1, 2, 3] as const;
export const ROWS_VOLUME = `${STACK}_pgdata`;
export const UPLOADS_VOLUME = `${STACK}_uploads`;
export const etcdVolume = (slot: number | string) => `${STACK}_etcd-${slot}`;
export const VOLUMES = [ROWS_VOLUME, UPLOADS_VOLUME, ...SLOTS.map(etcdVolume)];

/** The variable parts of the file. A new version of a service replaces its tasks. */
export type StackFile = Readonly<{
  databaseName: 'db' | 'postgres';
  webReplicas: number;
  versions: Readonly<Record<'web' | 'files' | 'database' | 'etcd', number>>;
  /** A defect of `web`. See the scripts in `programs/`. */
  broken?: 'migration' | 'crash' | 'slow';
}>;

export const FIRST_FILE: StackFile = {
  databaseName: 'db',
  webReplicas: 2,
  versions: { web: 0, files: 0, database: 0, etcd: 0 },
};

/** Returns the Compose file as JSON. */
export function composeFile({ databaseName, webReplicas, versions, broken }: StackFile): string {
  const common = (version: number, health: string) => ({
    image: IMAGES.shop,
    environment: { VERSION: String(version) },
    stop_grace_period: '30s',
    healthcheck: {
      test: ['CMD', ...health.split(' ')],
      interval: '15s',
      timeout: '10s',
      retries: 6,
      start_period: '10m',
      start_interval: '1s',
    },
  });
  const site = (version: number) => ({
    ...common(version, 'nc 127.0.0.1 80 -e true'),
    command: ['start-site'],
  });
  const services = {
    // The database publishes no port, because a port would also keep two servers apart.
    [databaseName]: {
      ...common(versions.database, 'psql -X -h 127.0.0.1 -U postgres -c ;'),
      command: ['start-postgres'],
      user: '999',
      stop_signal: 'SIGINT',
      networks: { default: { aliases: ['database'] } },
      volumes: ['pgdata:/pgdata'],
    },
    etcd: {
      ...common(versions.etcd, 'etcd-health'),
      image: IMAGES.etcd,
      command: ['start-etcd'],
      hostname: 'etcd-{{.Task.Slot}}',
      ports: [{ target: ETCD_PORT, published: ETCD_PORT, mode: 'host' }],
      volumes: ['etcd:/data'],
      deploy: { replicas: SLOTS.length, placement: { max_replicas_per_node: 1 } },
    },
    files: {
      ...site(versions.files),
      'x-http': { host: SITE, path: '/cgi-bin/uploads', port: 80 },
      volumes: ['uploads:/uploads'],
    },
    web: {
      ...site(versions.web),
      environment: { VERSION: String(versions.web), BROKEN: broken ?? 'no' },
      'x-http': { host: SITE, port: 80 },
      depends_on: { [databaseName]: { condition: 'service_healthy' } },
      pre_start: [{ command: ['migrate'], 'x-timeout': '3m' }],
      deploy: { replicas: webReplicas },
    },
  };
  const volumes = { pgdata: {}, uploads: {}, etcd: { name: etcdVolume('{{.Task.Slot}}') } };
  return JSON.stringify({ services, volumes }, undefined, 2);
}

/** Returns the version of each service of a file, by the service's full name. */
export function versionsOfFile({ databaseName, versions }: StackFile): Record<string, number> {
  const { database, ...others } = versions;
  const entries = Object.entries({ ...others, [databaseName]: database });
  return Object.fromEntries(entries.map(([name, version]) => [`${STACK}_${name}`, version]));
}

export function versionOfTask(spec: ServiceSpecJson['TaskTemplate'] | undefined): number {
  const variable = spec?.ContainerSpec?.Env?.find((entry) => entry.startsWith('VERSION='));
  return Number(variable?.slice('VERSION='.length));
}

/** Returns the version of each service, by its name. */
export function versionsOfSpecs(specs: readonly ServiceSpecJson[]): Record<string, number> {
  return Object.fromEntries(specs.map((spec) => [spec.Name, versionOfTask(spec.TaskTemplate)]));
}

/** Returns the file that describes the deployed services, without the defect that `web` may have. */
export function fileOfSpecs(specs: readonly ServiceSpecJson[]): StackFile {
  const versions = versionsOfSpecs(specs);
  const versionOf = (name: string) => versions[`${STACK}_${name}`] ?? 0;
  const databaseName = `${STACK}_postgres` in versions ? 'postgres' : 'db';
  const web = specs.find(({ Name }) => Name === `${STACK}_web`);
  return {
    databaseName,
    webReplicas: web?.Mode?.Replicated?.Replicas ?? FIRST_FILE.webReplicas,
    versions: {
      web: versionOf('web'),
      files: versionOf('files'),
      database: versionOf(databaseName),
      etcd: versionOf('etcd'),
    },
  };
}
