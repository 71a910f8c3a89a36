import { nsToMs } from '../../shared/docker/units.ts';
import type { AutoscaleMetric, ScaleMemory } from '../../shared/gen/shoal/v1/autoscale.ts';
import {
  type FilledAutoscaleSpec,
  metricName,
  needsRoute,
} from '../../shared/model/autoscale/autoscale.ts';
import { isJobQueue } from '../../shared/model/autoscale/job-queues.ts';
import { tasks, type Unit } from './format.ts';
import { runnableJobs } from './queues.ts';
import {
  floor,
  proposeByTasks,
  proposeByTotal,
  type Sampled,
  type Tolerance,
  toleranceOf,
} from './ratio.ts';
import { readRouted } from './routed/read.ts';
import { withoutStartupCost } from './startup.ts';
import { withTrial } from './trial/load.ts';
import type { DecisionInput, MetricInput, Read, TaskView, Windowed } from './types.ts';
import { NO_SAMPLES, unmeasuredRead } from './unmeasured.ts';

export type { Read };

/** The normalized form of a metric's spec. */
type Rule =
  | Readonly<{
      kind: 'tasks';
      target: number;
      /** The resource request that utilization is relative to, or undefined if the target is an absolute value. */
      request: number | undefined;
      unit: Unit;
      /** Whether samples from a task's warm-up period are ignored. */
      warmsUp: boolean;
      indicatesActivity: boolean;
    }>
  | Readonly<{ kind: 'value'; target: number; activation: number; isJobQueue: boolean }>
  | Readonly<{ kind: 'broken'; target: number; error: string }>;

export function readMetrics(
  rules: FilledAutoscaleSpec,
  input: DecisionInput,
  nowMs: number,
  capacity?: ScaleMemory['capacity'],
): Read[] {
  const question = { rules, input, capacity, nowMs };
  const reads = rules.metrics.map((metric, index) => {
    const rule = ruleOf(metric, input);
    const name = metricName(metric);
    const given: MetricInput = input.metrics[index] ?? {
      kind: 'error',
      error: 'no reading is available',
      failures: 0,
    };
    if (given.kind === 'routed' && isMeasuredByProxies(metric)) {
      return readRouted(metric, given, question);
    }
    return withTrial(readLoad(name, rule, given, rules, input, nowMs), metric, question);
  });
  if (input.usage === undefined) return reads;
  const active = input.usage === 'in-use' ? true : undefined;
  return reads.map((read) => (read.active === false ? { ...read, active } : read));
}

/** Evaluates a metric whose ratio to the target gives the count. */
function readLoad(
  name: string,
  rule: Rule,
  given: MetricInput,
  rules: FilledAutoscaleSpec,
  input: DecisionInput,
  nowMs: number,
): Read {
  if (rule.kind === 'broken') return failed(name, rule, rule.error, undefined);
  if (!(rule.target > 0)) return failed(name, rule, 'the target must be greater than 0', undefined);
  if (given.kind === 'error') {
    return failed(name, rule, given.error, fallbackOf(rules, given.failures));
  }
  if (given.kind !== rule.kind) {
    return failed(
      name,
      rule,
      `got a reading of type ${given.kind}, expected ${rule.kind}`,
      undefined,
    );
  }
  if (given.kind === 'value' && rule.kind === 'value') {
    const value = runnableJobs(given, rule.target, { rules, input, nowMs });
    return readValue(name, rule, value, input.replicas, toleranceOf(rules));
  }
  if (given.kind === 'tasks' && rule.kind === 'tasks') {
    return readTasks(name, rule, given.loads, rules, input, nowMs);
  }
  return failed(name, rule, 'no reading is available', undefined);
}

function isMeasuredByProxies(metric: AutoscaleMetric): boolean {
  return needsRoute(metric) || metric.kind?.$case === 'requests';
}

function ruleOf(metric: AutoscaleMetric, { request }: DecisionInput): Rule {
  const kind = metric.kind;
  if (kind === undefined) return { kind: 'broken', target: 0, error: 'unknown metric type' };
  switch (kind.$case) {
    case 'cpu':
    case 'memory': {
      const { utilization, average } = kind.value;
      const cpu = kind.$case === 'cpu';
      const rule = { kind: 'tasks', warmsUp: cpu, indicatesActivity: false } as const;
      if (utilization === undefined) {
        return { ...rule, target: average ?? 0, request: undefined, unit: cpu ? 'cores' : 'bytes' };
      }
      const whole = cpu ? request.cores : request.memoryBytes;
      if (whole !== undefined && whole > 0) {
        return { ...rule, target: utilization, request: whole, unit: 'percent' };
      }
      const error = cpu
        ? 'tasks have no CPU reservation or limit: set one, or specify the target in cores'
        : 'tasks have no memory reservation or limit: set one, or specify the target in bytes';
      return { kind: 'broken', target: utilization, error };
    }
    case 'network':
      return byTask(kind.value.perReplica, 'bytes/s', false);
    case 'pids':
      return byTask(kind.value.perReplica, '', false);
    case 'requests':
    case 'connections':
      return byTask(kind.value.perReplica, '/s', true);
    case 'concurrency':
    case 'latency':
      return { kind: 'broken', target: 0, error: NO_SAMPLES };
    default: {
      const { perReplica = 0, activation = 0 } = kind.value.target ?? {};
      return { kind: 'value', target: perReplica, activation, isJobQueue: isJobQueue(metric) };
    }
  }
}

function byTask(target: number, unit: Unit, indicatesActivity: boolean): Rule {
  return { kind: 'tasks', target, request: undefined, unit, warmsUp: false, indicatesActivity };
}

function readValue(
  name: string,
  rule: Rule & { kind: 'value' },
  value: Windowed,
  replicas: number,
  tolerance: Tolerance,
): Read {
  if (!isLoad(value.stable)) return unmeasured(name, rule, 'no value yet');
  const stable = proposeByTotal(value.stable, rule.target, replicas, tolerance);
  const fast = isLoad(value.fast)
    ? proposeByTotal(value.fast, rule.target, replicas, tolerance)
    : undefined;
  return {
    reading: {
      name,
      value: value.stable,
      target: rule.target,
      ratio: Number.isFinite(stable.ratio) ? stable.ratio : undefined,
      counted: 0,
      missing: 0,
      notReady: 0,
      proposal: stable.replicas,
      error: '',
      fastValue: value.fast,
    },
    unit: '',
    state: 'ok',
    stable,
    fast,
    isMissed: replicas > 0 && stable.ratio > 1 + tolerance.up,
    ...(rule.isJobQueue && { isCalculated: true }),
    // Also check the fast window, because a message that just arrived barely affects the stable mean.
    active: value.stable > rule.activation || (value.fast ?? 0) > rule.activation,
    indicatesActivity: true,
    fallback: undefined,
  };
}

function readTasks(
  name: string,
  rule: Rule & { kind: 'tasks' },
  measured: readonly Windowed[],
  rules: FilledAutoscaleSpec,
  input: DecisionInput,
  nowMs: number,
): Read {
  const startup = rule.warmsUp
    ? withoutStartupCost(input.tasks, measured, rule.target * (rule.request ?? 1), nowMs)
    : undefined;
  const loads = startup?.loads ?? measured;
  const warmupMs = rule.warmsUp ? nsToMs(rules.warmupNs) : 0;
  const isTrusted = (task: TaskView) => {
    if (task.phase !== 'ready') return false;
    const readyForMs = nowMs - task.readySinceMs;
    // If the clock stepped back, do not treat all tasks as warming up until it recovers.
    return readyForMs >= warmupMs || readyForMs < 0;
  };
  const seen = sample(input.tasks, isTrusted, loads, 'stable');
  const { counted, missing, notReady } = seen;
  if (seen.counted === 0) {
    const error =
      seen.missing > 0 ? `no samples from ${tasks(seen.missing)}` : noneReady(input.tasks);
    const empty = unmeasured(name, rule, error);
    return {
      ...empty,
      reading: { ...empty.reading, counted, missing, notReady },
      // Without a ready task there is no traffic to measure, and waiting clients are reported separately as held
      // connections (`knocks`). Treat the service as idle. Otherwise a task that cannot start would be retried forever
      // for a client that has left.
      active: rule.indicatesActivity && isNoneReady(input.tasks) ? false : undefined,
    };
  }
  const tolerance = toleranceOf(rules);
  // HPA truncates the mean load to thousandths, but truncates utilization to whole percents. Use thousandths for both.
  // Otherwise 33 tasks at 2.4% would count as 2% and be scaled down to one task at 80%, which is then scaled up to two.
  const rounded = (mean: number) => floor((mean * 1000) / (rule.request ?? 1)) / 1000;
  const missingLoad = rule.request === undefined ? rule.target : Math.max(1, rule.target);
  const propose = (sampled: Sampled) =>
    proposeByTasks(
      { ...sampled, mean: rounded(sampled.mean) },
      { target: rule.target, missingLoad },
      input.replicas,
      tolerance,
    );
  const stable = propose(seen);
  const quick = rules.fast.disabled ? undefined : sample(input.tasks, isTrusted, loads, 'fast');
  const fast = quick !== undefined && quick.counted > 0 ? propose(quick) : undefined;
  return {
    reading: {
      name,
      value: rounded(seen.mean),
      target: rule.target,
      ratio: stable.ratio,
      counted,
      missing,
      notReady,
      proposal: stable.replicas,
      error: '',
      fastValue: fast === undefined || quick === undefined ? undefined : rounded(quick.mean),
    },
    unit: rule.unit,
    state: 'ok',
    stable,
    fast,
    startup,
    isMissed: rounded(seen.mean) > rule.target * (1 + tolerance.up),
    // An unmeasured task may be the one with traffic, so activity is unknown in that case.
    active: !rule.indicatesActivity
      ? undefined
      : seen.mean > 0 || (quick?.mean ?? 0) > 0 || (seen.missing > 0 ? undefined : false),
    indicatesActivity: rule.indicatesActivity,
    fallback: undefined,
  };
}

export function isNoneReady(views: readonly TaskView[]): boolean {
  return views.length > 0 && views.every(({ phase }) => phase !== 'ready');
}

/** Explains why there are no samples when no task is past its warm-up. */
function noneReady(views: readonly TaskView[]): string {
  if (views.length === 0) return 'the service has no tasks';
  if (!isNoneReady(views)) return 'no task has been ready long enough';
  const unplaced = views.filter(({ phase }) => phase === 'unplaced').length;
  const starting = views.length - unplaced;
  return [
    ...(unplaced === 0 ? [] : [`${tasks(unplaced)} waiting for capacity`]),
    ...(starting === 0 ? [] : [`${tasks(starting)} not ready yet`]),
  ].join(', ');
}

function sample(
  views: readonly TaskView[],
  isTrusted: (task: TaskView) => boolean,
  loads: readonly Windowed[],
  window: keyof Windowed,
): Sampled {
  let sum = 0;
  let counted = 0;
  let missing = 0;
  let notReady = 0;
  views.forEach((view, index) => {
    const value = loads[index]?.[window];
    if (!isTrusted(view)) notReady++;
    else if (isLoad(value)) {
      sum += value;
      counted++;
    } else missing++;
  });
  return { mean: counted === 0 ? 0 : sum / counted, counted, missing, notReady };
}

function failed(name: string, rule: Rule, error: string, fallback: number | undefined): Read {
  return { ...unmeasured(name, rule, error), state: 'failed', fallback };
}

function unmeasured(name: string, rule: Rule, error: string): Read {
  return {
    ...unmeasuredRead(name, rule.target, error),
    unit: rule.kind === 'tasks' ? rule.unit : '',
    indicatesActivity: rule.kind === 'value' || (rule.kind === 'tasks' && rule.indicatesActivity),
  };
}

function fallbackOf(rules: FilledAutoscaleSpec, failures: number): number | undefined {
  const { after, replicas } = rules.onError;
  return after > 0 && failures >= after ? replicas : undefined;
}

/** Reports whether a value is a valid load. Negative and infinite values indicate a broken reading. */
function isLoad(value: number | undefined): value is number {
  return value !== undefined && value >= 0 && value < Infinity;
}
