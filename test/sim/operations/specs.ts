import { type Mount, ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import type { MessageInitShape } from '../../support/types.ts';
import { STACK } from './client.ts';

type SpecShape = MessageInitShape<typeof ServiceSpec>;

export type SpecOptions = SpecShape &
  Readonly<{
    replicas?: number;
    /** Names of local volumes, paths of binds, or `csi:NAME` for a cluster volume. */
    data?: readonly string[];
    order?: 'start-first' | 'stop-first';
  }>;

const SHORT_NS = 500e6;

export const HEALTH_CHECK = { test: ['CMD', 'probe'] };
/** The labels of a route whose updates are promoted after a short canary analysis. */
export const CANARY = {
  'shoal.http.host': 'shop.example.com',
  'shoal.update-canary-analysis': '5s',
  'shoal.update-canary-inconclusive': 'promote',
};

/** Returns the spec of a service with a short monitor period and restart delay. An image with `job` makes it a job. */
export function serviceSpec(name: string, image: string, options: SpecOptions = {}): ServiceSpec {
  const { replicas = 1, data = [], order = 'stop-first', task, ...rest } = options;
  const isJob = image.includes('job');
  const update = { parallelism: 1, order, monitorNs: SHORT_NS };
  return ServiceSpec.fromPartial({
    name,
    ...(isJob
      ? { mode: { $case: 'replicatedJob', value: {} } }
      : { mode: { $case: 'replicated', value: { replicas } }, update, rollback: update }),
    ...rest,
    task: {
      restart: { condition: isJob ? 'none' : 'any', delayNs: SHORT_NS },
      ...task,
      container: { image, mounts: data.map(mountOf), ...task?.container },
    },
  });
}

export const ROUTED_HOST = 'portal.example.com';
export const ROUTED = serviceSpec('portal', 'portal:1', {
  labels: { 'shoal.http.host': ROUTED_HOST },
});

/** Returns the spec of the stack's service `key`. */
export function stackSpec(key: string, image: string, options: SpecOptions = {}): ServiceSpec {
  const labels = { [STACK_LABEL]: STACK, ...options.labels };
  return serviceSpec(`${STACK}_${key}`, image, { ...options, labels });
}

export function withContainer(
  change: Partial<NonNullable<NonNullable<ServiceSpec['task']>['container']>>,
): (spec: ServiceSpec) => ServiceSpec {
  return (spec) =>
    ServiceSpec.fromPartial({
      ...spec,
      task: { ...spec.task, container: { ...spec.task?.container, ...change } },
    });
}

export function restarted(spec: ServiceSpec): ServiceSpec {
  return { ...spec, task: spec.task && { ...spec.task, forceUpdate: spec.task.forceUpdate + 1 } };
}

function mountOf(source: string, index: number): Partial<Mount> {
  const type = source.startsWith('/') ? 'bind' : source.startsWith('csi:') ? 'cluster' : 'volume';
  return { type, source: source.replace('csi:', ''), target: `/data${index}` };
}
