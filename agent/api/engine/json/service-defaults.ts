// Swarm stores some fields as enums, so its responses name their default values even if the request omitted them. Shoal stores
// these fields as they were sent and fills in the defaults for responses.

import { NS_PER_SECOND } from '../../../../shared/docker/units.ts';
import type {
  EndpointSpec,
  Service,
  ServiceSpec,
  UpdateConfig,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { routesOfSpec } from '../../../../shared/model/http/service-routes.ts';
import { startsListenersFirst, updateOrderOf } from '../../../../shared/model/http/update-order.ts';
import { isJob } from '../../../../shared/model/jobs/jobs.ts';
import { hasComposeLifecycle } from '../../../../shared/model/service/lifecycle.ts';
import { shownTaskSpec, withStoredTask } from '../../../../shared/model/service/task-defaults.ts';
import { taskSpec } from './task-spec.ts';

/** Marks a config from `withUpdateConfigs`. With the default of 1, `--update-parallelism 1` would look like no change. */
const UNSET_PARALLELISM = 2 ** 31 - 1;

/** Returns the spec as inspect and list show it. */
export function shownSpec(spec: ServiceSpec): ServiceSpec {
  const task = spec.task && shownTaskSpec(spec.task);
  return {
    ...spec,
    task: task && { ...task, runtime: 'container' },
    update: shownUpdate(spec.update, spec),
    rollback: shownUpdate(spec.rollback, spec),
    endpoint: shownEndpoint(spec.endpoint),
  };
}

/**
 * Returns a service's spec as inspect and list show it. If the order is automatic, the spec always has an update config,
 * because `docker service update --update-delay` would otherwise create one with the order stop-first. Only
 * `insertDefaults` fills in the order, so that a client that sends the spec back does not set it. `isListening` is whether a
 * task has listened on a port, which decides the order of a service without routes.
 */
export function shownServiceSpec(
  service: Service,
  spec: ServiceSpec,
  insertDefaults: boolean,
  isListening: boolean,
): ServiceSpec {
  const shown = (config: UpdateConfig | undefined, isRollback: boolean) => {
    const startsFirst = insertDefaults && isListening && startsListenersFirst(service, isRollback);
    if (!startsFirst && updateOrderOf(service, isRollback) !== 'automatic') return config;
    const given = config ?? filledUpdate(undefined);
    return insertDefaults ? { ...given, order: 'start-first' } : given;
  };
  const full = { ...spec, update: shown(spec.update, false), rollback: shown(spec.rollback, true) };
  return insertDefaults ? withDefaults(full) : shownSpec(full);
}

/**
 * Adds update and rollback configs without an order to a service with the Compose life cycle that lacks them. For a flag
 * such as `--update-delay`, `docker service update` would otherwise create a config with the order stop-first.
 */
export function withUpdateConfigs(service: Service): Service {
  const { spec } = service;
  if (spec === undefined || isJob(spec) || !hasComposeLifecycle(spec.labels)) return service;
  const unset = { ...filledUpdate(undefined), parallelism: UNSET_PARALLELISM };
  const { update = unset, rollback = unset } = spec;
  return { ...service, spec: { ...spec, update, rollback } };
}

/** Removes a config that `withUpdateConfigs` has added, unless the client has changed it. */
function withoutAddedConfig(config: UpdateConfig | undefined): UpdateConfig | undefined {
  if (config?.parallelism !== UNSET_PARALLELISM) return config;
  const meant = { ...config, parallelism: 1 };
  const unchanged = { ...filledUpdate(undefined), failureAction: 'pause' };
  return sameValue(meant, unchanged) ? undefined : meant;
}

/**
 * Returns the spec with default values for the fields that it omits, as the `insertDefaults` query parameter requests.
 */
export function withDefaults(spec: ServiceSpec): ServiceSpec {
  const task = spec.task ?? taskSpec.decode(undefined, '');
  const { container, restart } = task;
  const filled: ServiceSpec = {
    ...spec,
    task: {
      ...task,
      container: container && {
        ...container,
        stopGracePeriodNs: container.stopGracePeriodNs ?? 10 * NS_PER_SECOND,
        dns: container.dns ?? { nameservers: [], search: [], options: [] },
      },
      restart: { condition: '', ...restart, delayNs: restart?.delayNs ?? 5 * NS_PER_SECOND },
      resources: task.resources ?? { limits: undefined, reservations: undefined },
      placement: task.placement ?? {
        constraints: [],
        spreadOver: [],
        maxReplicasPerNode: 0,
        platforms: [],
      },
    },
  };
  // A job with an update config is invalid, so a client could not send such a spec back.
  if (isJob(spec)) return shownSpec(filled);
  const withOrder = (config: UpdateConfig | undefined) => ({
    ...filledUpdate(config),
    order: config?.order || 'stop-first',
  });
  return shownSpec({
    ...filled,
    update: withOrder(spec.update),
    rollback: withOrder(spec.rollback),
  });
}

/**
 * Returns the service spec `given` with each unchanged part replaced by its stored form. Clients send back the default
 * values that they were shown, and managers would treat those as a change and replace the tasks.
 */
export function withStoredParts(given: ServiceSpec, service: Service): ServiceSpec {
  const stored = service.spec;
  if (stored === undefined) return given;
  const keep = <T>(next: T, before: T, shown: (part: T) => T) =>
    sameValue(shown(next), shown(before)) ? before : next;
  const keepUpdate = (field: 'update' | 'rollback') => {
    const shown = (config: UpdateConfig | undefined) => shownUpdate(config, given);
    const [next, before] = [withoutAddedConfig(given[field]), stored[field]];
    const isRollback = field === 'rollback';
    // An order that `insertDefaults` filled in must stay automatic, or it would also apply to a later writable mount.
    const isFilledIn = next?.order === 'start-first' && hasInsertedDefaults(given);
    const meant = isFilledIn ? { ...next, order: '' } : next;
    const isAutomatic = updateOrderOf(service, isRollback) === 'automatic';
    if (!isAutomatic && !(isFilledIn && startsListenersFirst(service, isRollback)))
      return keep(next, before, shown);
    return sameValue(shown(meant), shown(before ?? filledUpdate(undefined))) ? before : meant;
  };
  return {
    ...given,
    task: given.task && stored.task ? withStoredTask(given.task, stored.task) : given.task,
    update: keepUpdate('update'),
    rollback: keepUpdate('rollback'),
    endpoint: keep(given.endpoint, stored.endpoint, shownEndpoint),
  };
}

/** Reports whether a spec has the fields that `withDefaults` adds, and that clients otherwise omit. */
function hasInsertedDefaults({ task, update, rollback }: ServiceSpec): boolean {
  const fields = [task?.container?.stopGracePeriodNs, task?.container?.dns, task?.restart?.delayNs];
  return [...fields, update, rollback].every((field) => field !== undefined);
}

/** For a service with an HTTP route or the Compose life cycle, an empty order stays empty, because it can differ from stop-first. */
function shownUpdate(
  config: UpdateConfig | undefined,
  spec: ServiceSpec,
): UpdateConfig | undefined {
  const keepsEmpty = routesOfSpec(spec).length > 0 || hasComposeLifecycle(spec.labels);
  return (
    config && {
      ...config,
      failureAction: config.failureAction || 'pause',
      order: config.order || (keepsEmpty ? '' : 'stop-first'),
    }
  );
}

function shownEndpoint(endpoint: EndpointSpec | undefined): EndpointSpec | undefined {
  return endpoint && { ...endpoint, mode: endpoint.mode || 'vip' };
}

function filledUpdate(config: UpdateConfig | undefined): UpdateConfig {
  const unset = { parallelism: 1, delayNs: 0, failureAction: '', maxFailureRatio: 0, order: '' };
  return { ...unset, ...config, monitorNs: config?.monitorNs ?? 5 * NS_PER_SECOND };
}
