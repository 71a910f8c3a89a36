// The order in which an update replaces tasks. A service with an HTTP route and without an order of its own starts the
// new task first, unless two of its tasks could conflict.

import type { Service, ServiceSpec, Task } from '../../gen/shoal/v1/objects.ts';
import { AVAILABILITY_GROUP_LABEL, PLACE_GROUP_LABEL } from '../../labels/names.ts';
import { followsLoad } from '../autoscale/labels.ts';
import { containerOptions } from '../container/container-options.ts';
import { usesHostNetwork } from '../network/host-network.ts';
import { hasComposeLifecycle } from '../service/lifecycle.ts';
import { partitionPolicyOf } from '../service/partition.ts';
import { replicasOf } from '../service/replicas.ts';
import { routesOfSpec, routesOfTask } from './service-routes.ts';

/** `automatic` is start-first for each task that `toleratesOverlap` and whose replacement fits beside it. */
export type UpdateOrder = 'stop-first' | 'start-first' | 'automatic';

export function updateOrderOf(
  { spec, previousSpec, automaticOrder }: Pick<Service, 'spec' | 'previousSpec' | 'automaticOrder'>,
  isRollback: boolean,
): UpdateOrder {
  const given = (isRollback ? spec?.rollback : spec?.update)?.order;
  if (given) return given === 'start-first' ? given : 'stop-first';
  if (!automaticOrder || spec === undefined || routesOfSpec(spec).length === 0) return 'stop-first';
  // Tasks that must not overlap in an update must not overlap in a rollback either.
  if (isRollback && [spec, previousSpec].some((each) => each?.update?.order === 'stop-first'))
    return 'stop-first';
  const task = { spec: spec.task, ports: spec.endpoint?.ports ?? [], serviceLabels: spec.labels };
  return toleratesOverlap(task) ? 'automatic' : 'stop-first';
}

/**
 * Reports whether the user has left it to Shoal in which order a task without routes is replaced. A service without the
 * Compose life cycle has Swarm's default, stop-first, in updates, and also in moves if it has update settings.
 */
export function lacksOrder(service: Service, purpose: 'update' | 'move'): boolean {
  const { spec, updateStatus } = service;
  if (!hasComposeLifecycle(spec?.labels ?? {})) return purpose === 'move' && !spec?.update;
  const isRollback = ['rollback_started', 'rollback_paused'].includes(updateStatus?.state ?? '');
  return !hasOrder(service, isRollback);
}

/**
 * Reports whether an update or a rollback of a service without routes starts first for each task that has listened. The
 * result is for display, and is false for the few specs for which the managers also consider the kind of a volume or a group.
 */
export function startsListenersFirst(service: Service, isRollback: boolean): boolean {
  const { spec } = service;
  if (spec === undefined || routesOfSpec(spec).length > 0) return false;
  const { labels, task } = spec;
  return (
    hasComposeLifecycle(labels) &&
    !hasOrder(service, isRollback) &&
    canOverlapWithoutRoute({
      spec: task,
      ports: spec.endpoint?.ports ?? [],
      serviceLabels: labels,
    }) &&
    !task?.container?.mounts.some(({ type }) => type === 'volume' || type === 'cluster') &&
    !(AVAILABILITY_GROUP_LABEL in labels || PLACE_GROUP_LABEL in labels)
  );
}

/**
 * Reports whether the tasks of a Compose service already run beside each other, so that one more does no harm. A single
 * replica without a port can be a scheduler, and the task of a global service can be its node's only agent.
 */
export function hasSeveralWorkers(spec: ServiceSpec): boolean {
  if (!hasComposeLifecycle(spec.labels) || spec.mode?.$case !== 'replicated') return false;
  return (replicasOf(spec) ?? 1) > 1 || followsLoad(spec);
}

function hasOrder({ spec, previousSpec }: Service, isRollback: boolean): boolean {
  if (!isRollback) return Boolean(spec?.update?.order);
  return (
    Boolean(spec?.rollback?.order) ||
    [spec, previousSpec].some((each) => each?.update?.order === 'stop-first')
  );
}

type Overlapping = Pick<Task, 'spec' | 'ports' | 'serviceLabels'>;

/** Reports whether a task serves a route, and its replacement can run beside it. */
export function toleratesOverlap(task: Overlapping): boolean {
  return (
    routesOfTask(task).length > 0 && !task.spec?.placement?.maxReplicasPerNode && canRunTwice(task)
  );
}

/** Reports whether the replacement of a task without routes can run beside it, unless the service has data. */
export function canOverlapWithoutRoute(task: Overlapping): boolean {
  return (
    canRunTwice(task) && !task.spec?.placement?.maxReplicasPerNode && !usesHostNetwork(task.spec)
  );
}

/** Reports whether a task uses nothing that a second task of its slot could corrupt or need. */
export function canRunTwice(task: Overlapping): boolean {
  const { container } = task.spec ?? {};
  const { devices, networkOf } = containerOptions(container?.labels);
  return (
    (container?.mounts ?? []).every(({ type, readOnly }) => readOnly || type === 'tmpfs') &&
    task.ports.every(({ publishMode }) => publishMode !== 'host') &&
    partitionPolicyOf(task.serviceLabels).kind !== 'stop-after' &&
    devices.length === 0 &&
    networkOf === undefined
  );
}
