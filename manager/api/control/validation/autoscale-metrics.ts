import { msToNs } from '../../../../shared/docker/units.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type {
  AutoscaleMetric,
  AutoscaleSpec,
  LatencyTarget,
} from '../../../../shared/gen/shoal/v1/autoscale.ts';
import type { Resources, ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import { metricName, withAutoscaleDefaults } from '../../../../shared/model/autoscale/autoscale.ts';
import { namesIn } from '../../../../shared/model/autoscale/job-queues.ts';
import { metricKey } from '../../../../shared/model/autoscale/settings-of.ts';
import {
  type FieldSyntax,
  fieldOf,
  type SourceDescription,
  type SourceMetric,
  sourceOf,
} from '../../../../shared/model/autoscale/sources.ts';
import { routeErrors, routesOf } from '../../../../shared/model/http/routes.ts';
import {
  parseHttpUrl,
  parseNatsUrls,
  parseRedisAddresses,
} from '../../../../shared/net/address.ts';
import { parseJsonPath } from '../../../model/services/json-path.ts';
import {
  type AutoscaleErrors,
  asPercent,
  asSeconds,
  type SettingPath,
} from './autoscale-errors.ts';

/** Maximum number of metrics per service. Every scaling decision evaluates all of them. */
const MAX_METRICS = 16;
/** Maximum length of a metric name that is derived from a key or stream. Each decision record stores the name twice. */
const MAX_NAME_LENGTH = 256;
/** The range of latency targets that the proxies' histograms can resolve. */
const MIN_LATENCY_NS = msToNs(2);
const MAX_LATENCY_NS = msToNs(30_000);

/** Validates the metrics that a service is scaled on. */
export function checkMetrics(
  errors: AutoscaleErrors,
  service: ServiceSpec,
  spec: AutoscaleSpec,
): void {
  const { metrics } = spec;
  if (metrics.length > MAX_METRICS) {
    errors.add(
      ['Metrics', ''],
      `has ${metrics.length} metrics: at most ${MAX_METRICS} are allowed`,
    );
    return;
  }
  if (metrics.length === 0) {
    const [cpu] = withAutoscaleDefaults(spec).metrics;
    if (cpu?.kind?.$case === 'cpu')
      checkResource(errors, service, ['Metrics', ''], 'cpu', cpu.kind.value);
    return;
  }
  const seen = new Set<string>();
  metrics.forEach((metric, index) => {
    const name = metricName(metric);
    if (metric.name === '' && name.length > MAX_NAME_LENGTH) {
      errors.add(
        [`Metrics[${index}]`, metricKey(metrics, index)],
        `requires an explicit name: the generated name has ${name.length} characters, and the maximum is ${MAX_NAME_LENGTH}`,
      );
    }
    if (seen.has(name)) {
      errors.add(
        [`Metrics[${index}].Name`, metricKey(metrics, index)],
        `${JSON.stringify(name)} is used more than once: give each metric a unique name`,
      );
    }
    seen.add(name);
    checkMetric(errors, service, spec, metric, index);
  });
}

function checkMetric(
  errors: AutoscaleErrors,
  service: ServiceSpec,
  spec: AutoscaleSpec,
  metric: AutoscaleMetric,
  index: number,
): void {
  const { kind } = metric;
  const path = `Metrics[${index}]`;
  const key = metricKey(spec.metrics, index);
  if (metric.name.length > 64) errors.add([`${path}.Name`, key], 'is longer than 64 characters');
  if (kind === undefined) {
    errors.add([path, key], 'has no metric type: specify CPU, Memory, Requests or another type');
    return;
  }
  switch (kind.$case) {
    case 'cpu':
      checkResource(errors, service, [`${path}.CPU`, key], 'cpu', kind.value);
      return;
    case 'memory':
      checkResource(errors, service, [`${path}.Memory`, key], 'memory', kind.value);
      return;
    case 'network':
      errors.above0([`${path}.Network.PerReplica`, key], kind.value.perReplica);
      if (isOnNetwork(service, 'host')) {
        errors.add([`${path}.Network`, key], 'cannot be measured per task on the host network');
      }
      return;
    case 'pids':
      errors.above0([`${path}.Pids.PerReplica`, key], kind.value.perReplica);
      return;
    case 'requests':
      checkCounted(errors, service, [`${path}.Requests`, key], kind.value.perReplica);
      return;
    case 'connections':
      checkCounted(errors, service, [`${path}.Connections`, key], kind.value.perReplica);
      return;
    case 'concurrency':
      errors.above0([`${path}.Concurrency.PerReplica`, key], kind.value.perReplica);
      checkRouted(errors, service, [`${path}.Concurrency`, key]);
      return;
    case 'latency':
      checkLatency(errors, `${path}.Latency`, kind.value);
      checkRouted(errors, service, [`${path}.Latency`, key]);
      return;
    default:
      checkSource(errors, kind, path, key);
  }
}

/** Validates a CPU or memory target, which is either a fraction of the task's resources or an absolute amount. */
function checkResource(
  errors: AutoscaleErrors,
  service: ServiceSpec,
  [path, key]: SettingPath,
  resource: 'cpu' | 'memory',
  { utilization, average }: { utilization?: number | undefined; average?: number | undefined },
): void {
  if ((utilization === undefined) === (average === undefined)) {
    errors.add([path, key], 'requires exactly one of Utilization and Average');
    return;
  }
  if (average !== undefined) {
    errors.above0([`${path}.Average`, key], average);
    return;
  }
  if (utilization === undefined) return;
  const isDefault = path === 'Metrics';
  const field: SettingPath = isDefault ? [path, key] : [`${path}.Utilization`, key];
  errors.above0(field, utilization);
  const { limits, reservations } = service.task?.resources ?? {};
  if (amountOf(resource, reservations) > 0 || amountOf(resource, limits) > 0) return;
  const [reserve, instead] =
    resource === 'cpu'
      ? ['reservations.cpus', 'cores, like 0.5']
      : ['reservations.memory', 'a size, like 512MiB'];
  const subject = isDefault
    ? 'specifies no metric and defaults to CPU utilization, which'
    : `${Math.round(utilization * 1000) / 10}%`;
  errors.add(
    field,
    `${subject} is relative to a task's reservation, but the service has none: set resources.${reserve} (or limits), or specify ${isDefault ? 'another metric' : instead}`,
  );
}

/**
 * Validates a requests or connections metric. Both are counted at the service's virtual IP, so the service needs one.
 */
function checkCounted(
  errors: AutoscaleErrors,
  service: ServiceSpec,
  [path, key]: SettingPath,
  perReplica: number,
): void {
  errors.above0([`${path}.PerReplica`, key], perReplica);
  const { endpoint, task, labels } = service;
  // A route attaches the service to the ingress network.
  if (routesOf(labels).length > 0) return;
  const why =
    endpoint?.mode === 'dnsrr'
      ? 'endpoint mode dnsrr has no virtual IP: use vip'
      : isOnNetwork(service, 'host') || isOnNetwork(service, 'none')
        ? 'a service on the host or none network has no virtual IP'
        : (task?.networks.length ?? 0) === 0 &&
            !endpoint?.ports.some(({ publishMode }) => publishMode !== 'host')
          ? 'the service has no network and publishes no port in ingress mode'
          : undefined;
  if (why !== undefined) {
    errors.add([path, key], `are counted on the service's virtual IP, but ${why}`);
  }
}

function checkLatency(errors: AutoscaleErrors, path: string, latency: LatencyTarget): void {
  const target: SettingPath = [`${path}.Target`, 'latency'];
  const percentile: SettingPath = [`${path}.Percentile`, 'latency.percentile'];
  errors.between(target, latency.targetNs, MIN_LATENCY_NS, MAX_LATENCY_NS, asSeconds);
  errors.between(percentile, latency.percentile, 0.5, 0.999, asPercent);
}

function checkRouted(errors: AutoscaleErrors, { labels }: ServiceSpec, field: SettingPath): void {
  if (routesOf(labels).length > 0 || routeErrors(labels).length > 0) return;
  errors.add(
    field,
    'is measured by the HTTP proxies, but the service has no route: add one with x-http or the label shoal.http.host, or remove this metric. For calls from other services, use "x-http: {port: PORT, internal: true}"',
  );
}

function isOnNetwork(service: ServiceSpec, name: string): boolean {
  return service.task?.networks.some(({ target }) => target === name) ?? false;
}

/** Maximum number of queues or keys of one source, which the leader reads every two seconds. */
const MAX_NAMES = 50;

const PARSERS: Readonly<Record<FieldSyntax, (text: string) => unknown>> = {
  redis: parseRedisAddresses,
  nats: parseNatsUrls,
  http: parseHttpUrl,
  'json-path': parseJsonPath,
  names: namesIn,
};

function checkSource(errors: AutoscaleErrors, kind: SourceMetric, path: string, key: string): void {
  const { json: name, fields = {}, queried }: Partial<SourceDescription> = sourceOf({ kind }) ?? {};
  const at = (field: string, leaf: string): SettingPath => [
    `${path}.${name}.${field}`,
    `${key}.${leaf}`,
  ];
  const textOf = (leaf: string) => String(fieldOf(kind, leaf) ?? '');
  const isEmpty = (leaf: string) =>
    fields[leaf]?.syntax === 'names' ? namesIn(textOf(leaf)).length === 0 : textOf(leaf) === '';
  for (const [leaf, { json, required, syntax }] of Object.entries(fields)) {
    const field = at(json[0], leaf);
    if (isEmpty(leaf)) {
      if (required === true || (required !== undefined && isEmpty(required.unless)))
        errors.add(field, 'is missing');
      continue;
    }
    try {
      if (syntax !== undefined) PARSERS[syntax](textOf(leaf));
    } catch (error) {
      errors.add(field, `is invalid: ${messageOf(error)}`);
    }
    if (leaf === queried?.field && queried.namesOf(kind.value).length > MAX_NAMES)
      errors.add(field, `cannot have more than ${MAX_NAMES} names`);
  }
  if (kind.$case !== 'nats' && kind.value.auth?.credentialsSecret) {
    errors.add(
      at('Auth.CredentialsSecret', 'credentials-secret'),
      'applies only to NATS: use a password or token for this source',
    );
  }
  const { perReplica = 0, activation = 0 } = kind.value.target ?? {};
  errors.above0(at('PerReplica', 'per-replica'), perReplica);
  if (!(activation >= 0)) {
    errors.add(at('Activation', 'activation'), `cannot be negative, got ${activation}`);
  }
}

/** Reports whether a metric can measure load while the service has no running tasks. */
export function isReadAtZero({ kind }: AutoscaleMetric): boolean {
  return kind !== undefined && !['cpu', 'memory', 'network', 'pids'].includes(kind.$case);
}

function amountOf(resource: 'cpu' | 'memory', resources: Resources | undefined): number {
  return (resource === 'cpu' ? resources?.nanoCpus : resources?.memoryBytes) ?? 0;
}
