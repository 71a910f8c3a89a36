import type { AutoscaleMetric, AutoscaleSpec } from '../../gen/shoal/v1/autoscale.ts';
import { METRICS, PART, RULES, SCHEDULE, SINGLE, secret } from './keys.ts';
import { fieldOf, sourceOf } from './sources.ts';
import {
  amount,
  count,
  duration,
  flag,
  percent,
  policies,
  share,
  type ValueCodec,
} from './values.ts';

/**
 * Converts a spec to flat settings. This is the inverse of `parseSettings`, except for metric names. Only external
 * sources have names in settings, and a name is generated if two sources of one kind need it.
 */
export function settingsOf(spec: AutoscaleSpec): Record<string, string> {
  const settings: Record<string, string> = {};
  const put = <T>(key: string, codec: ValueCodec<T>, value: T | undefined): void => {
    if (value !== undefined) settings[key] = codec.write(value);
  };
  put('mode', SINGLE.mode, spec.mode || undefined);
  put('min', count, spec.min);
  if (spec.max !== 0) put('max', count, spec.max);
  spec.metrics.forEach((metric, index) => {
    putMetric(put, metric, metricKey(spec.metrics, index));
  });
  if (spec.toleranceUp === spec.toleranceDown) put('tolerance', share, spec.toleranceUp);
  else {
    put('tolerance.up', share, spec.toleranceUp);
    put('tolerance.down', share, spec.toleranceDown);
  }
  for (const direction of ['up', 'down'] as const) {
    const rules = spec[direction];
    put(`${direction}.stabilize`, duration, rules?.stabilizeNs);
    put(`${direction}.select`, RULES.select, rules?.select || undefined);
    put(`${direction}.policies`, policies, rules?.policies.length ? rules.policies : undefined);
  }
  put('fast.disable', flag, spec.fast?.disabled || undefined);
  put('fast.window', duration, spec.fast?.windowNs);
  put('fast.threshold', percent, spec.fast?.threshold);
  put('forecast', flag, spec.forecast);
  put('warmup', duration, spec.warmupNs);
  put('on-error.after', count, spec.onError?.after);
  put('on-error.replicas', count, spec.onError?.replicas);
  put('cooldown-to-zero', duration, spec.cooldownToZeroNs);
  spec.schedules.forEach((schedule, index) => {
    const at = (leaf: string) => `schedule.${index + 1}.${leaf}`;
    put(at('cron'), SCHEDULE.cron, schedule.cron);
    put(at('for'), duration, schedule.forNs);
    put(at('min'), count, schedule.min);
    put(at('max'), count, schedule.max);
    put(at('timezone'), SCHEDULE.timezone, schedule.timezone || undefined);
  });
  return settings;
}

type Put = <T>(key: string, codec: ValueCodec<T>, value: T | undefined) => void;

/**
 * Returns the name of a source in setting keys. This is its own name if that is valid, or else a number if an earlier
 * source has the same kind.
 */
function sourceName(metrics: readonly AutoscaleMetric[], index: number): string {
  const metric = metrics[index];
  if (metric === undefined) return '';
  if (PART.test(metric.name)) return metric.name;
  const isFirst = metrics.findIndex(({ kind }) => kind?.$case === metric.kind?.$case) === index;
  return isFirst ? '' : String(index + 1);
}

/** Returns the settings key prefix of a metric, such as `cpu` or `redis-list.mails`. */
export function metricKey(metrics: readonly AutoscaleMetric[], index: number): string {
  const metric = metrics[index];
  const key = metric && sourceOf(metric)?.key;
  if (key === undefined) return metric?.kind?.$case ?? '';
  const name = sourceName(metrics, index);
  return name === '' ? key : `${key}.${name}`;
}

function putMetric(put: Put, metric: AutoscaleMetric, prefix: string): void {
  const { kind } = metric;
  if (kind === undefined) return;
  switch (kind.$case) {
    case 'cpu':
    case 'memory': {
      const { utilization, average } = kind.value;
      if (utilization !== undefined) put(kind.$case, METRICS[kind.$case], { utilization });
      else if (average !== undefined) put(kind.$case, METRICS[kind.$case], { average });
      return;
    }
    case 'network':
    case 'pids':
    case 'requests':
    case 'connections':
    case 'concurrency':
      put(kind.$case, METRICS[kind.$case], kind.value.perReplica);
      return;
    case 'latency':
      put('latency', METRICS.latency, kind.value.targetNs);
      put('latency.percentile', SINGLE['latency.percentile'], kind.value.percentile);
      return;
    default: {
      const at = (leaf: string) => `${prefix}.${leaf}`;
      const { auth, target } = kind.value;
      for (const [leaf, { setting, required }] of Object.entries(sourceOf(metric)?.fields ?? {})) {
        const value = fieldOf(kind, leaf);
        if (required === true || value) put(at(leaf), setting, value ?? undefined);
      }
      put(at('per-replica'), amount, target?.perReplica);
      put(at('activation'), amount, target?.activation || undefined);
      put(at('username'), secret, auth?.username || undefined);
      put(at('password-secret'), secret, auth?.passwordSecret || undefined);
      put(at('token-secret'), secret, auth?.tokenSecret || undefined);
      put(at('ca-secret'), secret, auth?.caSecret || undefined);
      put(at('credentials-secret'), secret, auth?.credentialsSecret || undefined);
      put(at('certificate-secret'), secret, auth?.certificateSecret || undefined);
    }
  }
}
