import type {
  AutoscaleMetric,
  AutoscaleSpec,
  QueueSearchResult,
} from '../../../shared/gen/shoal/v1/autoscale.ts';
import type { Sampling } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { Service, ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import { needsRoute, withAutoscaleDefaults } from '../../../shared/model/autoscale/autoscale.ts';
import { effectiveAutoscale } from '../../../shared/model/autoscale/labels.ts';
import { routesOfSpec } from '../../../shared/model/http/service-routes.ts';

/** The per-task metrics that agents measure. */
export type Signal = 'cpu' | 'memory' | 'network' | 'pids' | 'requests' | 'connections';

/** Why the autoscaler cannot meet a target. The values are stored in `Overload.reason`. */
export type OverloadReason = 'at-max' | 'no-room' | 'no-help' | 'held' | 'unbalanced' | 'no-cpu';

// These functions derive autoscaling behavior from a service's spec. They give the same result on every manager, so
// both the node assignments and the autoscaler use them.

/** Returns the autoscaling spec of a service, or undefined if it is not autoscaled. */
export function scalingOf(service: Service | undefined): AutoscaleSpec | undefined {
  return scalingOfSpec(service?.spec);
}

export function scalingOfSpec(spec: ServiceSpec | undefined): AutoscaleSpec | undefined {
  return spec && effectiveAutoscale(spec);
}

/** Reports whether the autoscaler applies its decisions. In `recommend` mode, it only records them. */
export function isActive({ mode }: Pick<AutoscaleSpec, 'mode'>): boolean {
  return mode !== 'recommend';
}

/**
 * Reports whether nodes hold connections to the service while it has no tasks, so that the autoscaler can start one.
 * This also applies if only a schedule allows zero replicas, because nodes are not informed which schedule is active.
 */
export function holdsConnections(service: Service): boolean {
  const scaling = scalingOf(service);
  if (scaling === undefined || !isActive(scaling)) return false;
  return scaling.min === 0 || scaling.schedules.some(({ min }) => min === 0);
}

/** Reports whether the service's routes have a request queue unless their option `queue` turns it off. */
export function queuesByDefault(service: Service): boolean {
  const scaling = scalingOf(service);
  if (scaling === undefined || !isActive(scaling)) return false;
  return withAutoscaleDefaults(scaling).metrics.some(needsRoute);
}

/** Returns what agents must sample for the service's tasks, or undefined if the service is not autoscaled. */
export function samplingOf(service: Service | undefined): Sampling | undefined {
  const scaling = scalingOf(service);
  if (service === undefined || scaling === undefined) return undefined;
  const { metrics } = withAutoscaleDefaults(scaling);
  const signals = metrics
    .filter((metric) => !isReadFromProxies(metric, service.spec))
    .map(signalOf);
  // Clients that bypass the proxies must also keep a service from scaling to zero.
  const watchesDirectClients =
    metrics.some(needsRoute) && holdsConnections(service) && !isProxiedOnly(service.spec);
  const requests =
    watchesDirectClients ||
    signals.some((signal) => signal === 'requests' || signal === 'connections');
  // Whatever the metrics are, a scale-down needs the resources to find the idle tasks.
  return { serviceId: service.id, resources: true, requests };
}

/** Reports whether a service has a route and no network or published port, so that the proxies see all its requests. */
export function isProxiedOnly(spec: ServiceSpec | undefined): boolean {
  return (
    routesOfSpec(spec).length > 0 && !spec?.task?.networks.length && !spec?.endpoint?.ports.length
  );
}

/** Reports whether a metric's value comes from the HTTP proxies. */
export function isReadFromProxies(metric: AutoscaleMetric, spec: ServiceSpec | undefined): boolean {
  return needsRoute(metric) || (metric.kind?.$case === 'requests' && isProxiedOnly(spec));
}

/** Returns the signal that agents can measure for a metric, if there is one. */
export function signalOf({ kind }: AutoscaleMetric): Signal | undefined {
  switch (kind?.$case) {
    case 'cpu':
    case 'memory':
    case 'network':
    case 'pids':
    case 'requests':
    case 'connections':
      return kind.$case;
    default:
      return undefined;
  }
}

/** Describes the queues of a metric that the autoscaler has never found. */
export function describeMissing({ metric, missing, isInconclusive }: QueueSearchResult): string {
  const names = missing.map((name) => `the ${name}`).join(' and ');
  return isInconclusive
    ? `${metric} has never found ${names}, so a name or the database is wrong, or no job has waited there yet`
    : `${metric}: ${names} ${missing.length === 1 ? 'does' : 'do'} not exist`;
}
