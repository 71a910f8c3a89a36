// The Compose file of a run. It has one database or three, and a web server with uploads.
import type { ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  AVAILABILITY_GROUP_LABEL,
  LIFECYCLE_LABEL,
  PLACE_COPIES_LABEL,
  STACK_LABEL,
  STACK_MEANING_LABEL,
} from '../../../../shared/labels/names.ts';
import { FOLLOW, on } from '../scripts/story.ts';
import { type SpecOptions, serviceSpec } from '../specs.ts';

/** The node that has the host paths. */
export const PATH_NODE = 'n3';
export const WEB_IMAGE = 'web:1';
/** A network that no stack owns. */
export const EXTERNAL_NETWORK = 'proxy';

export type Web = Readonly<{
  /** An autoscaled server scales to zero. */
  replicas: number | 'autoscaled';
  sharesOneCopy: boolean;
  volumes: readonly string[];
  hasExternalNetwork: boolean;
}>;

export type Project = Readonly<{
  /** The top-level volume or the host path of each database, by the database's name. */
  sources: Readonly<Record<string, string>>;
  version: number;
  isBroken: boolean;
  /** Only databases that are tied to `PATH_NODE` use host paths. */
  isPinned: boolean;
  isReplicated: boolean;
  isGrouped: boolean;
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

/** Returns the name that a stack gives to a source. All stacks of a project have the same host paths. */
export const sourceIn = (stack: string, source: string) =>
  source.startsWith('/') ? source : `${stack}_${source}`;

/** Returns the services as Shoal's client sends them, or with `byDocker` as Docker's client does. */
export function specsOf(project: Project, stack: string, byDocker = false): ServiceSpec[] {
  const { sources, version, isBroken, isPinned, isGrouped, web } = project;
  const owner = { [STACK_LABEL]: stack };
  const marks = byDocker ? {} : { [LIFECYCLE_LABEL]: 'compose', [STACK_MEANING_LABEL]: 'compose' };
  const spec = (name: string, image: string, data: readonly string[], options: SpecOptions) => {
    const mounts = data.map((source, at) => ({
      ...(source.startsWith('/')
        ? { type: 'bind' }
        : { type: 'volume', volume: { labels: owner } }),
      source: sourceIn(stack, source),
      target: `/data${at || ''}`,
    }));
    return serviceSpec(`${stack}_${name}`, image, {
      ...options,
      labels: { ...owner, ...marks, ...FOLLOW, ...options.labels },
      task: { ...options.task, container: { mounts } },
    });
  };
  const image = `postgres:${isBroken ? 'bad' : ''}${version}`;
  const group = isGrouped ? { [AVAILABILITY_GROUP_LABEL]: 'db' } : {};
  return [
    ...Object.entries(sources).map(([name, source]) =>
      spec(name, image, [source], { labels: group, task: isPinned ? on(PATH_NODE) : {} }),
    ),
    spec('web', WEB_IMAGE, web.volumes, {
      replicas: web.replicas === 'autoscaled' ? 1 : web.replicas,
      labels: {
        ...(web.replicas === 'autoscaled' && AUTOSCALED),
        ...(web.sharesOneCopy && { [PLACE_COPIES_LABEL]: 'one' }),
      },
      task: { networks: web.hasExternalNetwork ? [{ target: EXTERNAL_NETWORK }] : [] },
    }),
  ];
}
