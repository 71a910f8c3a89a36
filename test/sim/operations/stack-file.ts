import type { ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import type { SeededRandom } from '../random.ts';
import { GROUP_LABEL } from './oracle/facts.ts';
import { CANARY, HEALTH_CHECK, type SpecOptions, stackSpec } from './specs.ts';
import { FILE_SERVER } from './world/disk.ts';

export const TEAM = 'a';
/** A node with this label does not meet the constraint that some services have. */
export const RETIRED_LABEL = 'retired';
const ROUTE_LABEL = 'shoal.http.host';
const PLAIN_HOST = 'app.example.com';
/** A cluster volume that every node can attach at once. */
export const SHARED_VOLUME = 'uploads';

const KEYS = ['db', 'sql', 'web', 'files'] as const;
type Key = (typeof KEYS)[number];
type Layout = 'replicated' | 'global' | 'group';
type Storage = 'volume' | 'bind' | 'cluster';
type Store = Readonly<{ layout: Layout; storage: Storage }>;

type Labels = Record<string, string>;

const GROUP_SIZE = 3;
export const POLICY_LABEL = 'shoal.place-volume';
const CACHE = 'db-cache';

/**
 * The Compose file of a random run. It has a clustered database, a single one, a web server and a file server, whose
 * layouts, volumes and settings are drawn at random. The operator edits it, and deploys `specs()`.
 */
export class StackFile {
  readonly keys = KEYS;
  readonly versions: Record<Key, number> = { db: 1, sql: 1, web: 1, files: 1 };
  /** The service whose present version fails, or `step` for the migration of `web`. */
  broken: Key | 'step' | undefined;
  /** The names under which the single database and the file server are declared. */
  readonly names = { sql: 'sql', files: 'files' };
  /** Each number gives the single database a new volume. */
  sqlVolume = 1;
  webReplicas: number;
  readonly stores: Readonly<Record<'db' | 'files', Store>>;
  readonly #hasCache: boolean;
  readonly #settings: Readonly<Record<Key, SpecOptions>>;

  /** With `hasMovableMembers`, the clustered database has local volumes that can move. */
  constructor(random: SeededRandom, hasMovableMembers: boolean) {
    const db: Store = hasMovableMembers
      ? { layout: random.pick(['replicated', 'group']), storage: 'volume' }
      : {
          layout: random.pick(['replicated', 'group', 'global']),
          storage: random.pick(['volume', 'volume', 'bind', 'cluster']),
        };
    const files: Store = {
      layout: db.layout === 'global' || random.chance(0.85) ? 'replicated' : 'global',
      storage: random.pick(db.storage === 'volume' ? ['bind', 'cluster'] : ['volume']),
    };
    this.stores = { db, files };
    this.webReplicas = random.between(2, 3);
    this.#hasCache = random.chance(0.3);
    // Shoal's own clients mark their services, and only those are protected from `start-first` with data.
    const labels: Labels = random.chance(0.5) ? { 'shoal.lifecycle': 'compose' } : {};
    const isProtected = 'shoal.lifecycle' in labels;
    const policies = [
      'follow',
      'follow',
      'follow',
      'prefer',
      ...(hasMovableMembers ? [] : ['require']),
    ];
    const draw = (canOverlap: boolean, more: Labels = {}) =>
      drawSettings(random, canOverlap || isProtected, {
        ...labels,
        [POLICY_LABEL]: random.pick(policies),
        ...more,
      });
    const route = random.pick<Labels>([{}, { [ROUTE_LABEL]: PLAIN_HOST }, CANARY]);
    this.#settings = {
      db: draw(false),
      sql: draw(false),
      web: draw(true, { ...route, [POLICY_LABEL]: 'ignore' }),
      files: draw(files.storage !== 'volume'),
    };
  }

  /** The cache and the volumes of global services. Each node has a copy of its own. */
  get perNodeVolumes(): string[] {
    const global = Object.entries(this.stores).filter(([, { layout }]) => layout === 'global');
    return [CACHE, ...global.map(([key]) => `db-${key}`)];
  }

  /** True if a service has data that cannot leave its node, so that a drain can leave it without a replica. */
  get hasFixedData(): boolean {
    return (
      this.stores.db.storage === 'bind' ||
      Object.values(this.stores).some(({ layout }) => layout === 'global') ||
      Object.values(this.#settings).some(({ labels }) => labels?.[POLICY_LABEL] === 'require')
    );
  }

  specs(): ServiceSpec[] {
    const migration = { image: this.broken === 'step' ? 'migrate:bad' : 'migrate:1' };
    return [
      ...this.#storeSpecs('db', 'db', 3),
      this.#spec('sql', this.names.sql, { data: [`sql${this.sqlVolume}`] }),
      this.#spec('web', 'web', {
        replicas: this.webReplicas,
        data: this.#hasCache ? [CACHE] : [],
        preStart: { steps: [migration] },
        endpoint: { ports: [{ targetPort: 80, publishedPort: 8080 }] },
      }),
      ...this.#storeSpecs('files', this.names.files, 2),
    ];
  }

  #storeSpecs(key: keyof StackFile['stores'], name: string, replicas: number): ServiceSpec[] {
    const { layout, storage } = this.stores[key];
    const dataOf = (volume: string, path = '') => [
      {
        volume: `db-${key}${volume}`,
        bind: `${key === 'db' ? '/srv' : FILE_SERVER}/${key}${path}`,
        cluster: `csi:${SHARED_VOLUME}`,
      }[storage],
    ];
    if (layout === 'replicated')
      return [this.#spec(key, name, { replicas, data: dataOf('-{{.Task.Slot}}') })];
    if (layout === 'global')
      return [this.#spec(key, name, { mode: { $case: 'global', value: {} }, data: dataOf('') })];
    return Array.from({ length: GROUP_SIZE }, (_, index) =>
      this.#spec(key, `${name}${index + 1}`, {
        data: dataOf(`-${index + 1}`, `-${index + 1}`),
        labels: { [GROUP_LABEL]: key },
      }),
    );
  }

  #spec(key: Key, name: string, options: SpecOptions): ServiceSpec {
    const image = `${key}:${this.broken === key ? 'bad' : ''}${this.versions[key]}`;
    const settings = this.#settings[key];
    const labels = { team: TEAM, ...settings.labels, ...options.labels };
    return stackSpec(name, image, { ...settings, ...options, labels });
  }
}

function drawSettings(random: SeededRandom, canStartFirst: boolean, labels: Labels): SpecOptions {
  const update = {
    parallelism: random.pick([1, 1, 1, 1, 1, 1, 1, 2]),
    order: canStartFirst && random.chance(0.4) ? 'start-first' : 'stop-first',
    failureAction: random.pick(['pause', 'pause', 'rollback', 'continue']),
    monitorNs: 500e6,
  };
  const policy = random.chance(0.25) ? undefined : update;
  const constraints = random.chance(0.5) ? [`node.labels.${RETIRED_LABEL}!=true`] : [];
  return {
    update: policy,
    rollback: policy && { ...policy, failureAction: 'pause' },
    labels,
    task: {
      placement: { constraints },
      // Only tasks without a reservation are updated together, and can always stay on their nodes.
      ...(labels[ROUTE_LABEL] !== PLAIN_HOST && {
        resources: { reservations: { memoryBytes: 2 ** 28 } },
      }),
      container: random.chance(0.5) ? { healthcheck: HEALTH_CHECK } : {},
    },
  };
}
