// The Compose file of a run. It has one database or three, a web server with uploads, and sometimes a worker that shares
// the uploads, and a proxy without data. Most files have no label or extension about data.
import type { ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  AVAILABILITY_GROUP_LABEL,
  IMAGE_VOLUME_LABEL,
  LIFECYCLE_LABEL,
  PLACE_COPIES_LABEL,
  PLACE_GROUP_LABEL,
  PLACE_VOLUME_LABEL,
  STACK_LABEL,
  STACK_MEANING_LABEL,
} from '../../../../shared/labels/names.ts';
import {
  anonymousVolumeSource,
  bindVolumeName,
} from '../../../../shared/model/volume/derived-volumes.ts';
import type { SeededRandom } from '../../random.ts';
import { on } from '../scripts/story.ts';
import { type SpecOptions, serviceSpec } from '../specs.ts';
import { FILE_SERVER } from '../world/disk.ts';

/** The node of the pinned databases. */
export const PATH_NODE = 'n3';
export const WEB_IMAGE = 'web:1';
export const WORKER_IMAGE = 'worker:1';
/** This image has a `VOLUME` that no spec mounts. */
export const NOTES_IMAGE = 'notes:1';
export const PROXY = 'proxy';
/** A network that no stack owns. */
export const EXTERNAL_NETWORK = 'proxy';
/** The prefix of a source that stands for a `VOLUME` of the image. Other sources are written as in a Compose file. */
export const IMAGE_VOLUME = 'image:';
export const WEB_REPLICAS = ['autoscaled', 1, 2, 3] as const;

/** The settings with which a file can choose how its data is treated. */
const SETTINGS = {
  default: {},
  'x-copies: one': { labels: { [PLACE_COPIES_LABEL]: 'one' } },
  'x-copies: per-node': { labels: { [PLACE_COPIES_LABEL]: 'per-node' } },
  'per-node and require': {
    labels: { [PLACE_COPIES_LABEL]: 'per-node', [PLACE_VOLUME_LABEL]: 'require' },
  },
  prefer: { labels: { [PLACE_VOLUME_LABEL]: 'prefer' } },
  follow: { labels: { [PLACE_VOLUME_LABEL]: 'follow' } },
  require: { labels: { [PLACE_VOLUME_LABEL]: 'require' } },
  max_replicas_per_node: { placement: { maxReplicasPerNode: 1 } },
} satisfies Record<string, Setting>;

type Setting = Readonly<{ labels?: object; placement?: { maxReplicasPerNode: number } }>;
type Choice = keyof typeof SETTINGS;

export const CHOICES = Object.keys(SETTINGS).filter((one) => one !== 'default') as Choice[];

export type Web = Readonly<{
  key: string;
  /** An autoscaled server scales to zero. */
  replicas: number | 'autoscaled';
  choice: Choice;
  sources: readonly string[];
  /** The worker mounts the first source. */
  hasWorker: boolean;
  hasExternalNetwork: boolean;
}>;

export type Project = Readonly<{
  /** The source of each database, by the database's name. */
  sources: Readonly<Record<string, string>>;
  version: number;
  /** Whether the user deploys with Docker's client, unless a change needs Shoal's. */
  isOfDocker: boolean;
  isBroken: boolean;
  /** Whether a constraint ties the databases to `PATH_NODE`. A host path exists on every node. */
  isPinned: boolean;
  isReplicated: boolean;
  isGrouped: boolean;
  hasProxy: boolean;
  /** Whether the web server has a `pre_start` step. */
  hasStep: boolean;
  /** Whether the services have the default restart delay, which grows, instead of a short one. */
  hasBackoff: boolean;
  /** Whether the programs write data outside their mounts. */
  hasFiles: boolean;
  /** The number of replicas of the service with `NOTES_IMAGE`. With 0, the file does not have it. */
  notes: number;
  web: Web;
}>;

const AUTOSCALED = {
  'autoscale.min': '0',
  'autoscale.max': '3',
  'autoscale.http.url': 'http://queue.example.com',
  'autoscale.http.per-replica': '1',
  'autoscale.down.stabilize': '2s',
  'autoscale.cooldown-to-zero': '3s',
};

/** The sources of the proxy, by target. It writes to those that `isScratch` accepts. */
const PROXY_SOURCES = {
  '/etc/nginx/conf.d': './conf',
  '/var/lib/state': `${IMAGE_VOLUME}state`,
  '/tmp': `${IMAGE_VOLUME}scratch`,
  '/var/log/nginx': '/srv/scratch',
  '/var/cache/nginx': 'scratch',
  '/usr/share/nginx/html': `${FILE_SERVER}/html`,
  '/var/run/docker.sock': '/var/run/docker.sock',
};

export const isScratch = (name: string): boolean => name.includes('scratch');
export const holdsData = (name: string): boolean =>
  !isScratch(name) && !name.startsWith(FILE_SERVER) && !name.endsWith('.sock');

export function drawProject(random: SeededRandom): Project {
  const isOfDocker = random.chance(0.25);
  // Only Shoal's client ships a bind, and names the volume of an image.
  const derived = (...sources: string[]) => (isOfDocker ? [] : sources);
  const prefix = random.pick(['', '', '', '/srv/', '/srv/', ...derived(IMAGE_VOLUME)]);
  const names = random.chance(0.2) ? ['db1', 'db2', 'db3'] : ['db'];
  const uploads = ['uploads', 'uploads', 'uploads', '/srv/uploads'];
  return {
    sources: Object.fromEntries(names.map((name) => [name, prefix + name])),
    version: 1,
    isOfDocker,
    isBroken: false,
    isPinned: prefix === '/srv/' && random.chance(0.4),
    isReplicated: false,
    isGrouped: false,
    hasProxy: random.chance(0.25),
    hasStep: !isOfDocker && random.chance(0.2),
    hasBackoff: random.chance(0.4),
    hasFiles: random.chance(0.25),
    notes: random.chance(isOfDocker ? 0.6 : 0.1) ? random.between(1, 2) : 0,
    web: {
      key: 'web',
      replicas: random.pick(WEB_REPLICAS),
      choice: random.chance(0.25) ? random.pick(CHOICES) : 'default',
      sources: [random.pick([...uploads, ...derived('./uploads', `${IMAGE_VOLUME}uploads`)])],
      hasWorker: random.chance(0.3),
      hasExternalNetwork: false,
    },
  };
}

/** Returns the name or the template that a stack gives to a source. All stacks of a project have the same host paths. */
export function sourceIn(stack: string, source: string): string {
  if (source.startsWith('/')) return source;
  if (source.startsWith('.')) return bindVolumeName(stack, source);
  if (!source.startsWith(IMAGE_VOLUME)) return `${stack}_${source}`;
  return anonymousVolumeSource(stack, source.slice(IMAGE_VOLUME.length), '/data');
}

/** Returns the services as Shoal's client sends them, or with `byDocker` as Docker's client does. */
export function specsOf(project: Project, stack: string, byDocker = false): ServiceSpec[] {
  const { sources, version, isBroken, isPinned, isGrouped, hasProxy, notes, web } = project;
  const owner = { [STACK_LABEL]: stack };
  const marks = byDocker ? {} : { [LIFECYCLE_LABEL]: 'compose', [STACK_MEANING_LABEL]: 'compose' };
  const mountOf = ([target, source]: readonly [string, string]) => {
    const ofImage = source.startsWith(IMAGE_VOLUME) && { [IMAGE_VOLUME_LABEL]: 'true' };
    const volume = { labels: { ...owner, ...ofImage } };
    const kind = source.startsWith('/') ? { type: 'bind' } : { type: 'volume', volume };
    return { ...kind, source: sourceIn(stack, source), target };
  };
  const spec = (name: string, image: string, data: object, options: SpecOptions = {}) =>
    serviceSpec(`${stack}_${name}`, image, {
      ...options,
      labels: { ...owner, ...marks, ...options.labels },
      task: {
        ...(project.hasBackoff && { restart: { condition: 'any' } }),
        ...options.task,
        container: { mounts: Object.entries(data).map(mountOf) },
      },
    });
  const image = `postgres:${isBroken ? 'bad' : ''}${version}`;
  const group = isGrouped ? { [AVAILABILITY_GROUP_LABEL]: 'db' } : {};
  const [uploads = '', media] = web.sources;
  const hasWorker = web.hasWorker && !uploads.startsWith(IMAGE_VOLUME);
  const { labels, placement }: Setting = SETTINGS[web.choice];
  const isTogether = hasWorker && !byDocker && !/per[-_]node/.test(web.choice);
  const shared = { ...labels, ...(isTogether && { [PLACE_GROUP_LABEL]: 'web' }) };
  return [
    ...Object.entries(sources).map(([name, source]) =>
      spec(
        name,
        image,
        { '/var/lib/postgresql/data': source },
        { labels: group, task: isPinned ? on(PATH_NODE) : {} },
      ),
    ),
    spec(
      web.key,
      WEB_IMAGE,
      { '/uploads': uploads, ...(media && { '/media': media }) },
      {
        replicas: web.replicas === 'autoscaled' ? 1 : web.replicas,
        labels: { ...(web.replicas === 'autoscaled' && AUTOSCALED), ...shared },
        ...(project.hasStep && !byDocker && { preStart: { steps: [{ image: 'migrate:1' }] } }),
        task: {
          networks: web.hasExternalNetwork ? [{ target: EXTERNAL_NETWORK }] : [],
          ...(placement && { placement }),
        },
      },
    ),
    ...(hasWorker
      ? [spec('worker', WORKER_IMAGE, { '/uploads': uploads }, { labels: shared })]
      : []),
    ...(notes > 0 ? [spec('notes', NOTES_IMAGE, {}, { replicas: notes })] : []),
    ...(hasProxy ? [spec(PROXY, 'nginx:1', PROXY_SOURCES)] : []),
  ];
}
