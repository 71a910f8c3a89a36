import { nsToMs } from '../../../shared/docker/units.ts';
import type {
  AutoscaleMetric,
  Bottleneck,
  CapacityState,
  MetricReading,
  OperatingPoint,
  ScaleMemory,
} from '../../../shared/gen/shoal/v1/autoscale.ts';
import {
  DEFAULT_LATENCY_PERCENTILE,
  type FilledAutoscaleSpec,
  metricName,
} from '../../../shared/model/autoscale/autoscale.ts';
import { percentile } from '../../../shared/model/autoscale/values.ts';
import { formatTime, quantity, tasks, type Unit } from '../format.ts';
import { limitsAt } from '../limits.ts';
import { proposeByTotal, toleranceOf } from '../ratio.ts';
import type { DecisionInput, Finding, Read } from '../types.ts';
import { ConcurrencyObjective } from './concurrency.ts';
import { advance, bottleneckReplicas } from './controller.ts';
import { LatencyObjective } from './latency.ts';
import type { Objective, Situation, Sizing } from './objective.ts';
import { HEADROOM } from './replica-limit.ts';
import { isStall } from './stall.ts';
import { recallState } from './state.ts';
import { currentWindow, type RouteWindow, type RouteWindows } from './windows.ts';

/** At zero replicas, a lower mean of requests in progress comes from requests that the proxies answer themselves. */
const HELD_REQUEST = 0.5;

export type RoutedQuestion = Readonly<{
  rules: FilledAutoscaleSpec;
  input: DecisionInput;
  capacity: ScaleMemory['capacity'];
  nowMs: number;
}>;

/** A metric that the proxies measure, in a normalized form. */
type Rule = Readonly<{
  kind: 'latency' | 'concurrency' | 'requests';
  /** The metric's name in messages. */
  title: string;
  target: number;
  unit: Unit;
}>;

type Outcome = Sizing & Readonly<{ state?: CapacityState; finding?: Finding | undefined }>;

/** Evaluates a metric from the proxies' measurements. `windows` is undefined if the proxies have not reported. */
export function readRouted(
  metric: AutoscaleMetric,
  windows: RouteWindows | undefined,
  { rules, input, capacity, nowMs }: RoutedQuestion,
): Read {
  const rule = ruleOf(metric);
  const { target, unit } = rule;
  const ready = input.tasks.filter(({ phase }) => phase === 'ready').length;
  const reading: MetricReading = {
    name: metricName(metric),
    target,
    counted: 0,
    missing: 0,
    notReady: 0,
    error: '',
  };
  // What was learned about latency is valid only for one target.
  const key = rule.kind === 'latency' ? `${rule.title} ${target}` : rule.title;
  const known = rule.kind === 'requests' ? undefined : recallState(capacity, key, ready, nowMs);
  const common = { unit, indicatesActivity: true, fallback: undefined, isRouted: true } as const;
  if (windows === undefined) {
    return {
      ...common,
      reading: { ...reading, error: 'no samples from the proxies' },
      state: 'unmeasured',
      stable: undefined,
      fast: undefined,
      active: undefined,
      capacity: known,
    };
  }

  const { replicas, updating } = input;
  const maxReplicas = limitsAt(rules, nowMs).max;
  const situation = { rules, windows, replicas, ready, maxReplicas, updating, nowMs };
  const outcome = known === undefined ? byRate(rule, situation) : control(rule, known, situation);
  const window = shownWindow(rule, outcome, windows);
  const value = measure(rule, window, ready);
  const ratio = (value ?? 0) / target;
  const { fast, stable } = windows;
  return {
    ...common,
    reading: {
      ...reading,
      counted: ready,
      value,
      ratio: value === undefined ? undefined : ratio,
      proposal: outcome.replicas,
      fastValue: rules.fast.disabled ? undefined : measure(rule, fast, ready),
    },
    state: 'ok',
    stable: { ratio, replicas: outcome.replicas },
    fast: outcome.fast,
    active: replicas === 0 ? fast.concurrent >= HELD_REQUEST : stable.rate + stable.concurrent > 0,
    demand: outcome.demand,
    capacity: outcome.state,
    finding: outcome.finding,
    summary: {
      stable: describe(rule, window, outcome.state, ready),
      fast: `${describe(rule, fast, outcome.state, ready)} in the fast window`,
    },
  };
}

function ruleOf(metric: AutoscaleMetric): Rule {
  const { kind } = metric;
  const title = metricName(metric);
  switch (kind?.$case) {
    case 'latency': {
      const rank = percentile.write(kind.value.percentile ?? DEFAULT_LATENCY_PERCENTILE);
      const target = nsToMs(kind.value.targetNs);
      return { kind: 'latency', title: `${title} ${rank}`, target, unit: 'ms' };
    }
    case 'concurrency':
      return { kind: 'concurrency', title, target: kind.value.perReplica, unit: '' };
    case 'requests':
      return { kind: 'requests', title, target: kind.value.perReplica, unit: '/s' };
    default:
      throw new Error(`the proxies do not measure ${title}`);
  }
}

function byRate({ target }: Rule, { rules, windows, replicas }: Situation): Outcome {
  const propose = ({ rate }: RouteWindow) =>
    proposeByTotal(rate, target, replicas, toleranceOf(rules));
  return {
    replicas: propose(windows.stable).replicas,
    fast: rules.fast.disabled ? undefined : propose(windows.fast),
    demand: windows.stable.rate / target,
    isUnreachable: false,
  };
}

function control(rule: Rule, known: CapacityState, situation: Situation): Outcome {
  const { windows, replicas, ready } = situation;
  const objective: Objective =
    rule.kind === 'latency'
      ? new LatencyObjective(rule.target, situation)
      : new ConcurrencyObjective(rule.target, known.usualMs, situation);
  const held = { fast: undefined, demand: undefined, isUnreachable: false };
  if (ready === 0) {
    const state = { ...known, ready, trial: undefined, bottleneck: undefined };
    // Held requests count as in progress, but have no latency yet.
    return rule.kind === 'latency'
      ? { ...held, replicas, state }
      : { ...objective.size(state), state };
  }
  const state = advance(known, objective, situation);
  const { trial, bottleneck } = state;
  const window = currentWindow(windows);
  if (trial?.before !== undefined) {
    const message = `checking whether ${tasks(replicas)} do better than ${pointText(trial.before)}`;
    const isWaiting = replicas >= trial.replicas;
    const finding = isWaiting ? ({ reason: 'evaluating', message } as const) : undefined;
    return { ...held, replicas: trial.replicas, state, finding };
  }
  if (bottleneck !== undefined) {
    const allowed = Math.min(
      objective.usefulReplicas,
      bottleneckReplicas(bottleneck, state, situation),
    );
    const message = isStall(bottleneck)
      ? `responses stopped at ${formatTime(bottleneck.atMs)} although requests were in progress, so the load is unknown; keeping ${tasks(allowed)} until responses are steady again`
      : bottleneckText(bottleneck, allowed);
    const finding = { reason: 'bottleneck', message } as const;
    return { ...held, replicas: allowed, state, finding };
  }
  const sizing = objective.size(state);
  if (!sizing.isUnreachable) return { ...sizing, state };
  const each = Math.round(100 * Math.min(window.concurrent / ready, 1)) / 100;
  const message = `more replicas do not help: responses are slow although requests do not queue (${each} in progress per task); check the service's dependencies, or raise the target`;
  return { ...sizing, state, finding: { reason: 'bottleneck', message } };
}

/** Returns the window that the proposal is based on. A trial reacts to the last seconds. */
function shownWindow({ kind }: Rule, { state }: Outcome, windows: RouteWindows): RouteWindow {
  if (state?.trial !== undefined && windows.short.timed > 0) return windows.short;
  return kind === 'latency' ? currentWindow(windows) : windows.stable;
}

/** Returns a metric's value in the unit of its target. A window without responses has no latency. */
function measure({ kind }: Rule, window: RouteWindow, ready: number): number | undefined {
  if (kind === 'latency') return window.timed > 0 ? window.latencyMs : undefined;
  return (kind === 'requests' ? window.rate : window.concurrent) / Math.max(1, ready);
}

function describe(
  rule: Rule,
  window: RouteWindow,
  state: CapacityState | undefined,
  ready: number,
): string {
  const { kind, title, target, unit } = rule;
  const value = measure(rule, window, ready);
  if (value === undefined) return `${title} without responses to measure`;
  const load = `${title} at ${quantity(value, unit)} of a target of ${quantity(target, unit)}`;
  if (kind !== 'latency') return `${load} per task over ${tasks(ready)}`;
  const isSized = state?.limitRate && state.trial === undefined && state.bottleneck === undefined;
  const each = isSized ? ` (one task handles ${quantity(HEADROOM * state.limitRate, '/s')})` : '';
  return `${load} with requests at ${quantity(window.rate, '/s')}${each}`;
}

function bottleneckText({ before, after, probeAtMs }: Bottleneck, allowed: number): string {
  const figures = [before, after].flatMap((point) => (point === undefined ? [] : pointText(point)));
  return `more replicas do not help, so a dependency such as a database is probably the bottleneck: compared ${figures.join(' with ')}; limited to ${tasks(allowed)} until the load changes or until ${formatTime(probeAtMs)}`;
}

function pointText({ replicas, rate, latencyMs }: OperatingPoint): string {
  return `${tasks(replicas)} (${quantity(rate, '/s')} at ${quantity(latencyMs, 'ms')})`;
}
