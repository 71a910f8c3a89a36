// Draws the services of a stack. `server-loss.sim.test.ts` requires that they cover every kind in `kinds.ts`.
import type { Mount, ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  AVAILABILITY_GROUP_LABEL,
  IMAGE_VOLUME_LABEL,
  LIFECYCLE_LABEL,
  PARTITION_LABEL,
  PLACE_PREFIX,
  STACK_LABEL,
  STACK_MEANING_LABEL,
} from '../../../../shared/labels/names.ts';
import {
  anonymousVolumeSource,
  bindVolumeName,
} from '../../../../shared/model/volume/derived-volumes.ts';
import type { SeededRandom } from '../../random.ts';
import { STACK } from '../client.ts';
import { ROUTED_HOST, serviceSpec, stackSpec } from '../specs.ts';
import { FILE_SERVER } from '../world/disk.ts';

export const GIB = 2 ** 30;
/** A volume with this prefix is converted to a replicated one after the deployment. */
export const REPLICATED = 'replicated';
export const FOREIGN_HOST = 'shop.example.org';

/** A service of another stack, and the network without a stack on which the drawn services can reach it. */
export const PEER = 'other_db';
export const EXTERNAL_NETWORK = 'external';

/** The labels that Shoal's client gives to every service, and Docker's client does not. */
const OF_SHOAL = { [LIFECYCLE_LABEL]: 'compose', [STACK_MEANING_LABEL]: 'compose' };
/** The targets at which programs write only files that they can lose. */
export const SCRATCH_TARGETS = ['/tmp', '/var/log/app', '/app/cache'];

const AUTOSCALED = {
  'autoscale.max': '3',
  'autoscale.http.url': 'http://queue.example.com',
  'autoscale.http.per-replica': '1',
  'autoscale.down.stabilize': '2s',
};

type MountShape = Partial<Omit<Mount, 'volume' | 'bind' | 'tmpfs'>> & Record<string, unknown>;

const withOptions = (source: string, driverOptions: Record<string, string>) => ({
  type: 'volume',
  source,
  volume: { driverOptions },
});

const ofImage = (key: string, target: string) => ({
  type: 'volume',
  source: anonymousVolumeSource(STACK, key, target),
  target,
  volume: { labels: { [IMAGE_VOLUME_LABEL]: 'true' } },
});

/** Returns mounts that never keep a task on its node. */
function statelessMounts(key: string): readonly MountShape[] {
  return [
    ofImage(key, '/tmp'),
    { type: 'bind', source: `/srv/logs-${key}`, target: '/var/log/app' },
    { type: 'bind', source: `${FILE_SERVER}/${key}`, target: '/share' },
  ];
}

/** Returns the mounts that most Compose files have. Several services can share the last two. */
function usualMounts(key: string): readonly MountShape[] {
  return [
    { type: 'volume', source: `data-${key}` },
    { type: 'volume', source: bindVolumeName(STACK, `./${key}`) },
    { type: 'bind', source: `/srv/${key}` },
    ofImage(key, '/data'),
    { type: 'volume', source: 'media' },
    { type: 'bind', source: '/srv/media' },
  ];
}

export function mountsOf(key: string): readonly MountShape[] {
  return [
    ...usualMounts(key),
    ...statelessMounts(key),
    { type: 'volume', source: `cache-${key}`, target: '/app/cache' },
    {
      type: 'volume',
      source: `data-${key}`,
      volume: { noCopy: true, subpath: 'db', labels: { a: 'b' } },
    },
    { type: 'volume', source: `data-${key}`, readOnly: true },
    { type: 'volume', source: `data-${key}-{{.Task.Slot}}` },
    { type: 'volume', source: `data-${key}-{{.Node.ID}}` },
    { type: 'volume', source: '' },
    { type: 'volume', source: `plugin-${key}`, volume: { driver: 'plugin' } },
    withOptions(`bound-${key}`, { type: 'none', o: 'bind', device: `/srv/${key}` }),
    withOptions(`share-${key}`, { type: 'nfs', device: ':/share' }),
    withOptions(`memory-${key}`, { type: 'tmpfs', device: 'tmpfs' }),
    {
      type: 'bind',
      source: `/srv/${key}`,
      consistency: 'cached',
      bind: { propagation: 'rprivate' },
    },
    { type: 'bind', source: `/usr/share/nginx/html/${key}` },
    { type: 'bind', source: `/opt/${key}`, readOnly: true },
    { type: 'bind', source: '/var/run/docker.sock' },
    { type: 'tmpfs', tmpfs: { sizeBytes: 2 ** 20 } },
    { type: 'cluster', source: `disk-${key}` },
    { type: 'cluster', source: `group:disk-${key}` },
  ];
}

/** `states.ts` gives the nodes these attributes. */
const CONSTRAINTS = [
  'node.id!=n0',
  'node.id==n1',
  'node.id==n0|n2',
  'node.hostname==n2',
  'node.ip==10.0.0.0/24',
  'node.role==manager',
  'node.role==worker',
  'node.platform.os==linux',
  'node.platform.arch==x86_64',
  'node.labels.zone==z0',
  'engine.labels.disk==ssd',
];

/** Draws the service `key`. Its rules can name the services `others`. */
export function drawSpec(
  random: SeededRandom,
  key: string,
  others: readonly string[],
  isOfDocker = false,
): ServiceSpec {
  const maybe = <T>(chance: number, value: T) => (random.chance(chance) ? value : undefined);
  const mode = maybe(0.12, random.pick(['global', 'replicatedJob', 'globalJob'] as const));
  const replicas = random.pick([1, 1, 1, 2, 3]);
  const scaling = mode
    ? undefined
    : maybe(0.15, { ...AUTOSCALED, 'autoscale.min': random.pick(['0', '1']) });
  const isSingle = mode === undefined && replicas === 1 && scaling === undefined;
  const replicated = { type: 'volume', source: `${REPLICATED}-${key}` };
  const mount =
    isSingle && random.chance(0.25)
      ? replicated
      : maybe(0.55, random.pick(random.chance(0.3) ? usualMounts(key) : mountsOf(key)));
  const port = { targetPort: 80, publishedPort: 8080, protocol: 'tcp', publishMode: 'host' };
  const neighbour = () => random.pick(others) + random.pick(['', ' by node.labels.zone']);
  const rules = {
    near: others.length > 0 ? maybe(0.1, neighbour()) : undefined,
    apart: maybe(0.1, random.pick([key, ...others]) + random.pick(['', ' by node.labels.zone'])),
    order: maybe(0.1, random.pick(['spread', 'pack'])),
    priority: maybe(0.08, random.pick(['-5', '5'])),
    displaces: maybe(0.05, random.pick(['0', '1'])),
    volume: maybe(0.25, random.pick(['follow', 'prefer', 'require', 'ignore'])),
    copies: mode ? undefined : maybe(0.12, random.pick(['one', 'per-node'])),
    ...(isSingle && maybe(0.15, { group: 'g', 'group-reserve': maybe(0.3, `memory=${4 * GIB}`) })),
  };
  // The API rejects this combination.
  if (rules.volume === 'ignore' && rules.copies === 'one') rules.copies = undefined;
  const labels = {
    ...scaling,
    ...Object.fromEntries(
      Object.entries(rules).flatMap(([rule, text]) => (text ? [[PLACE_PREFIX + rule, text]] : [])),
    ),
    ...(!isOfDocker && OF_SHOAL),
    ...maybe(0.1, { [PARTITION_LABEL]: random.pick(['stop-after 10s', 'replace-after 10s']) }),
    ...(mode === undefined && maybe(0.1, { [AVAILABILITY_GROUP_LABEL]: 'kv' })),
    ...(!mode?.endsWith('Job') &&
      maybe(0.15, {
        'shoal.http.host': `${key}.${random.pick([ROUTED_HOST, ROUTED_HOST, FOREIGN_HOST])}`,
      })),
  };
  const gpu = { kind: 'gpu', value: { $case: 'discrete', value: 1 } } as const;
  return stackSpec(key, mode?.endsWith('Job') ? 'job:1' : 'web:1', {
    replicas,
    labels,
    ...(mode && { mode: { $case: mode, value: {} } }),
    ...maybe(0.1, { endpoint: { ports: [port] } }),
    task: {
      container: { mounts: mount ? [{ target: '/data', ...mount }] : [] },
      networks: maybe(0.3, [{ target: EXTERNAL_NETWORK }]) ?? [],
      placement: {
        constraints: maybe(0.3, [random.pick(CONSTRAINTS)]) ?? [],
        spreadOver: maybe(0.1, ['node.labels.zone']) ?? [],
        maxReplicasPerNode: maybe(0.2, 1) ?? 0,
        platforms: maybe(0.1, [{ os: 'linux', architecture: 'amd64' }]) ?? [],
      },
      restart: {
        condition: random.pick(['', '', 'any', 'any', 'any', 'any', 'on-failure', 'none']),
        delayNs: 500e6,
        ...maybe(0.1, { maxAttempts: 1, windowNs: 60e9 }),
      },
      resources: {
        reservations: {
          memoryBytes: random.pick([0, 0, 0, 3, 5]) * GIB,
          nanoCpus: maybe(0.1, 3e9) ?? 0,
          generic: maybe(0.05, [gpu]) ?? [],
        },
      },
    },
  });
}

/** Draws the service of another stack, which has a local volume or not. */
export function drawPeer(random: SeededRandom): ServiceSpec {
  return serviceSpec(PEER, 'db:1', {
    labels: { [STACK_LABEL]: 'other' },
    data: random.chance(0.6) ? ['other_data'] : [],
    task: { networks: [{ target: EXTERNAL_NETWORK }] },
  });
}

/** A site that must survive the loss of any server. */
export function shopSpecs(): ServiceSpec[] {
  const routed = { ...OF_SHOAL, 'shoal.http.host': ROUTED_HOST };
  const task = { container: { mounts: [ofImage('d', '/tmp')] } };
  return [
    stackSpec('a', 'web:1', { replicas: 2, labels: routed }),
    stackSpec('b', 'db:1', { data: [`${REPLICATED}-b`], labels: OF_SHOAL }),
    stackSpec('c', 'web:1', { data: [`${REPLICATED}-c`], labels: OF_SHOAL }),
    stackSpec('d', 'web:1', { labels: OF_SHOAL, task }),
  ];
}
