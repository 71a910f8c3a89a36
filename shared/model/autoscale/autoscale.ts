import { msToNs, nsToMs } from '../../docker/units.ts';
import type {
  AutoscaleMetric,
  AutoscaleSpec,
  ErrorPolicy,
  FastWindow,
  ScalingPolicy,
  ScalingRules,
} from '../../gen/shoal/v1/autoscale.ts';
import { isJobQueue } from './job-queues.ts';
import { sourceOf } from './sources.ts';

/**
 * Autoscaling defaults, and the intervals on which the agents, the leader's sample buffers and the decision logic must
 * agree. HPA refers to Kubernetes' HorizontalPodAutoscaler v2 with its default settings. Where Shoal differs from HPA,
 * the figures come from `npm run sim:autoscale`, which replays ten load traces through both.
 */

/** Interval at which an agent samples each task. */
export const SAMPLE_INTERVAL_MS = 1_000;

/** Interval at which the leader evaluates each service (HPA: 15 s). */
export const DECISION_INTERVAL_MS = 1_000;

/**
 * Length of the stable window. Regular decisions use the mean over this most recent period. HPA uses 15 s means that
 * are up to 15 s old.
 */
export const METRIC_WINDOW_MS = 15_000;

/** Default length of the fast window, which detects sudden load. Two samples are the minimum that shows a trend. */
export const FAST_WINDOW_MS = 2_000;

/** Maximum length of the fast window, which must be shorter than the stable window. */
export const FAST_WINDOW_MAX_MS = METRIC_WINDOW_MS - SAMPLE_INTERVAL_MS;

/**
 * Time for which the autoscaler keeps a manually set replica count. To keep it longer, use mode `off` or set min = max.
 */
export const MANUAL_SCALE_HOLD_MS = 600_000;

/** Default CPU target, as a fraction of the reservation, for a service that specifies no metric (HPA: 0.8). */
export const DEFAULT_CPU_UTILIZATION = 0.7;

/** Default fraction of the responses that must be within a latency target. */
export const DEFAULT_LATENCY_PERCENTILE = 0.95;

const DEFAULT_MIN = 1;
/** Default tolerance in both directions, as a fraction of the target (HPA: 0.1). */
const DEFAULT_TOLERANCE = 0.1;
/**
 * If the load in the fast window exceeds this multiple of the target, the service scales on that window. Knative uses
 * 2, but its metric is unbounded. CPU usage that is limited to the reservation cannot exceed 1 / 0.7 = 1.43 times the
 * target.
 */
const DEFAULT_FAST_THRESHOLD = 1.2;
/**
 * Time after a task becomes ready during which its CPU usage is ignored (HPA: a whole metric window, 15 s or more). A
 * saturated service can double its replica count only once per warm-up period. With 8 s, a third more requests were
 * late in the simulation of a sudden load increase.
 */
const DEFAULT_WARMUP_MS = 5_000;
/** Time from the last observed load until the service scales from one task to zero (KEDA: 300 s). */
const DEFAULT_COOLDOWN_TO_ZERO_MS = 300_000;
/** Scaling up is not stabilized, as in HPA, because any delay makes requests late. */
const DEFAULT_UP_STABILIZE_MS = 0;
/**
 * Scaling down uses the highest recommendation within this window (HPA: 300 s). The fast window restores prematurely
 * removed tasks within seconds, so a longer window gains little. With 90 s, the simulated services used one third to
 * two thirds of the task run time that HPA used, and had fewer late requests. With 120 s, they used more run time than
 * HPA after a short spike.
 */
const DEFAULT_DOWN_STABILIZE_MS = 90_000;

/** Scale up by at most four tasks or 100%, whichever is more, per 5 s (HPA: the same per 15 s). */
const DEFAULT_UP_POLICIES: readonly ScalingPolicy[] = [
  { change: { $case: 'tasks', value: 4 }, periodNs: msToNs(5_000) },
  { change: { $case: 'share', value: 1 }, periodNs: msToNs(5_000) },
];

/** Scale down to the stabilized recommendation in a single step, as HPA does. */
const DEFAULT_DOWN_POLICIES: readonly ScalingPolicy[] = [
  { change: { $case: 'share', value: 1 }, periodNs: msToNs(15_000) },
];

type Filled<T> = { [K in keyof T]-?: Exclude<T[K], undefined> };

/** An autoscaling spec in which every optional field is set. */
export type FilledAutoscaleSpec = Readonly<
  Omit<Filled<AutoscaleSpec>, 'up' | 'down' | 'fast'> & {
    /** One of `active`, `recommend` and `off`. */
    mode: string;
    up: Filled<ScalingRules>;
    down: Filled<ScalingRules>;
    fast: Filled<FastWindow>;
    onError: ErrorPolicy;
  }
>;

/** Returns the effective spec, with defaults for absent fields, an empty mode, and empty metric or policy lists. */
export function withAutoscaleDefaults(spec: AutoscaleSpec): FilledAutoscaleSpec {
  return {
    mode: spec.mode === '' ? 'active' : spec.mode,
    min: spec.min ?? DEFAULT_MIN,
    max: spec.max,
    metrics: spec.metrics.length === 0 ? [DEFAULT_METRIC] : spec.metrics.map(withMetricDefaults),
    toleranceUp: spec.toleranceUp ?? defaultToleranceUp(spec),
    toleranceDown: spec.toleranceDown ?? DEFAULT_TOLERANCE,
    up: withRuleDefaults(spec.up, DEFAULT_UP_STABILIZE_MS, DEFAULT_UP_POLICIES),
    down: withRuleDefaults(spec.down, DEFAULT_DOWN_STABILIZE_MS, DEFAULT_DOWN_POLICIES),
    fast: {
      disabled: spec.fast?.disabled ?? false,
      windowNs: spec.fast?.windowNs ?? msToNs(FAST_WINDOW_MS),
      threshold: spec.fast?.threshold ?? DEFAULT_FAST_THRESHOLD,
    },
    warmupNs: spec.warmupNs ?? msToNs(DEFAULT_WARMUP_MS),
    onError: spec.onError ?? { after: 0, replicas: 0 },
    cooldownToZeroNs: spec.cooldownToZeroNs ?? msToNs(DEFAULT_COOLDOWN_TO_ZERO_MS),
    schedules: spec.schedules,
    forecast: spec.forecast ?? true,
  };
}

/** A job queue is counted exactly. With a tolerance, the eleventh job would wait for ten long jobs on ten workers. */
function defaultToleranceUp({ metrics }: AutoscaleSpec): number {
  return metrics.length > 0 && metrics.every(isJobQueue) ? 0 : DEFAULT_TOLERANCE;
}

/** Reports whether the user has left the rate of scaling up as it is by default. */
export function hasDefaultPolicies({ policies, select }: FilledAutoscaleSpec['up']): boolean {
  return select === 'max' && policies[0] === DEFAULT_UP_POLICIES[0];
}

const DEFAULT_METRIC: AutoscaleMetric = {
  name: '',
  kind: { $case: 'cpu', value: { utilization: DEFAULT_CPU_UTILIZATION } },
};

function withMetricDefaults(metric: AutoscaleMetric): AutoscaleMetric {
  if (metric.kind?.$case !== 'latency') return metric;
  const { targetNs, percentile = DEFAULT_LATENCY_PERCENTILE } = metric.kind.value;
  return { ...metric, kind: { $case: 'latency', value: { targetNs, percentile } } };
}

function withRuleDefaults(
  rules: ScalingRules | undefined,
  stabilizeMs: number,
  policies: readonly ScalingPolicy[],
): Filled<ScalingRules> {
  return {
    stabilizeNs: rules?.stabilizeNs ?? msToNs(stabilizeMs),
    select: rules === undefined || rules.select === '' ? 'max' : rules.select,
    policies: rules === undefined || rules.policies.length === 0 ? [...policies] : rules.policies,
  };
}

/**
 * Returns the display name of a metric. This is its own name, or else its kind plus the key or stream that identifies
 * it.
 */
export function metricName(metric: AutoscaleMetric): string {
  if (metric.name !== '') return metric.name;
  const kind = metric.kind;
  if (kind === undefined) return 'metric';
  const source = sourceOf(metric);
  const subject = 'target' in kind.value ? source?.subject?.(kind.value) : undefined;
  return subject === undefined ? kind.$case : `${source?.key} ${subject}`;
}

/** Reports whether only the HTTP proxies can measure a metric, so that the service needs a route. */
export function needsRoute({ kind }: AutoscaleMetric): boolean {
  return kind?.$case === 'concurrency' || kind?.$case === 'latency';
}

const PER_TASK_KINDS = ['cpu', 'memory', 'network', 'pids', 'requests', 'connections'];

/** Reports whether agents measure a metric for each task. */
export function isMeasuredPerTask({ kind }: AutoscaleMetric): boolean {
  return kind !== undefined && PER_TASK_KINDS.includes(kind.$case);
}

/** A request that takes longer than `targetMs` is a miss. `percentile` is the fraction that must not miss. */
export type MissRule = Readonly<{ targetMs?: number; percentile: number }>;

export function missRuleOf({ kind }: AutoscaleMetric): MissRule {
  if (kind?.$case !== 'latency') return { percentile: DEFAULT_LATENCY_PERCENTILE };
  const { targetNs, percentile = DEFAULT_LATENCY_PERCENTILE } = kind.value;
  return { targetMs: nsToMs(targetNs), percentile };
}
