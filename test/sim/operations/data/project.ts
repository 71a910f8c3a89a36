// The Compose file of a run. It has one database or three, and a web server with uploads that scales to zero.
import type { ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  AVAILABILITY_GROUP_LABEL,
  LIFECYCLE_LABEL,
  STACK_LABEL,
  STACK_MEANING_LABEL,
} from '../../../../shared/labels/names.ts';
import { FOLLOW, on } from '../scripts/story.ts';
import { serviceSpec } from '../specs.ts';

/** The node that has the host paths. */
export const PATH_NODE = 'n3';
export const WEB_IMAGE = 'web:1';

export type Project = Readonly<{
  /** The top-level volume or the host path of each database, by the database's name. */
  sources: Readonly<Record<string, string>>;
  version: number;
  isBroken: boolean;
  /** Only databases that are tied to `PATH_NODE` use host paths. */
  isPinned: boolean;
  isReplicated: boolean;
  isGrouped: boolean;
}>;

const AUTOSCALED = {
  'autoscale.min': '0',
  'autoscale.max': '2',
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
  const { sources, version, isBroken, isPinned, isGrouped } = project;
  const owner = { [STACK_LABEL]: stack };
  const marks = byDocker ? {} : { [LIFECYCLE_LABEL]: 'compose', [STACK_MEANING_LABEL]: 'compose' };
  const spec = (name: string, image: string, source: string, labels: object, task = {}) => {
    const mount = source.startsWith('/')
      ? { type: 'bind' }
      : { type: 'volume', volume: { labels: owner } };
    const mounts = [{ ...mount, source: sourceIn(stack, source), target: '/data' }];
    return serviceSpec(`${stack}_${name}`, image, {
      labels: { ...owner, ...marks, ...FOLLOW, ...labels },
      task: { ...task, container: { mounts } },
    });
  };
  const image = `postgres:${isBroken ? 'bad' : ''}${version}`;
  const group = isGrouped ? { [AVAILABILITY_GROUP_LABEL]: 'db' } : {};
  return [
    ...Object.entries(sources).map(([name, source]) =>
      spec(name, image, source, group, isPinned ? on(PATH_NODE) : {}),
    ),
    spec('web', WEB_IMAGE, 'uploads', AUTOSCALED),
  ];
}
