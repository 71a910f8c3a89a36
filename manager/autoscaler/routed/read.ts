import { nsToMs } from '../../../shared/docker/units.ts';
import type {
  AutoscaleMetric,
  CapacityState,
  MetricReading,
  OperatingPoint,
} from '../../../shared/gen/shoal/v1/autoscale.ts';
import {
  DEFAULT_LATENCY_PERCENTILE,
  metricName,
} from '../../../shared/model/autoscale/autoscale.ts';
import { percentile } from '../../../shared/model/autoscale/values.ts';
import { percent, quantity, tasks, type Unit } from '../format.ts';
import { limitsAt } from '../limits.ts';
import { proposeByTotal, toleranceOf } from '../ratio.ts';
import { advance } from '../trial/machine.ts';
import { bottleneckFinding, trialFinding } from '../trial/outcome.ts';
import { recallState } from '../trial/state.ts';
import type { Finding, Question, Read } from '../types.ts';
import { demandOf } from './comparison.ts';
import { ConcurrencyGoal } from './concurrency.ts';
import type { Goal, Situation, Sizing } from './goal.ts';
import { missRuleOf } from './input.ts';
import { LatencyGoal } from './latency.ts';
import { TrafficObjective } from './objective.ts';
import { HEADROOM } from './replica-limit.ts';
import { isSilent } from './symptoms.ts';
import { Traffic } from './traffic.ts';
import { currentWindow, type RouteWindow, type RouteWindows, windowsSince } from './windows.ts';

/** At zero replicas, a lower mean of requests in progress comes from requests that the proxies answer themselves. */
const HELD_REQUEST = 0.5;
/** Descriptions omit smaller shares of abandoned, rejected and failed requests. */
const NOTABLE_SHARE = 0.01;

/** A metric that the proxies measure, in a normalized form. */
type Rule = Readonly<{
  kind: 'latency' | 'concurrency' | 'requests';
  /** The metric's name in messages. */
  title: string;
  target: number;
  unit: Unit;
}>;

type Outcome = Sizing &
  Readonly<{ state?: CapacityState; finding?: Finding | undefined; isMissed?: boolean }>;

/** Evaluates a metric from the proxies' measurements. `windows` is undefined if the proxies have not reported. */
export function readRouted(
  metric: AutoscaleMetric,
  windows: RouteWindows | undefined,
  { rules, input, capacity, nowMs }: Question,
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
  const missBudget = 1 - missRuleOf(metric).percentile;
  const situation = { rules, windows, replicas, ready, maxReplicas, missBudget, updating, nowMs };
  const outcome = known === undefined ? byRate(rule, situation) : control(rule, known, situation);
  const window = shownWindow(rule, outcome, situation);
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
    isMissed: outcome.isMissed || (rule.kind !== 'latency' && ratio > 1 + rules.toleranceUp),
    isFailing: window.served < (1 - missBudget) * window.rate,
    summary: {
      target: targetText(rule),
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
  const goal: Goal =
    rule.kind === 'latency'
      ? new LatencyGoal(rule.target, situation)
      : new ConcurrencyGoal(rule.target, known.usualMs, situation);
  const held = { fast: undefined, demand: undefined, isUnreachable: false };
  if (ready === 0) {
    const state = { ...known, ready, trial: undefined, bottleneck: undefined };
    // Held requests count as in progress, but have no latency yet.
    return rule.kind === 'latency' ? { ...held, replicas, state } : { ...goal.size(state), state };
  }
  const traffic = new Traffic(goal, situation);
  const objective = new TrafficObjective(traffic);
  const state = advance(known, objective, situation);
  const { trial, bottleneck } = state;
  const window = currentWindow(windows);
  const isMissed = () => !traffic.isResolved(window);
  if (trial !== undefined) {
    const finding = trialFinding(trial, replicas, pointText);
    return { ...held, replicas: trial.replicas, state, finding, isMissed: isMissed() };
  }
  if (bottleneck !== undefined) {
    const allowed = objective.allowedBy(bottleneck);
    const finding = bottleneckFinding(bottleneck, allowed, pointText);
    return { ...held, replicas: allowed, state, finding, isMissed: isMissed() };
  }
  const sizing = goal.size(state);
  if (!sizing.isUnreachable) return { ...sizing, state };
  const each = Math.round(100 * Math.min(window.concurrent / ready, 1)) / 100;
  const observed = 'responses are slow although requests do not queue';
  const message = `more replicas do not help: ${observed} (${each} in progress per task)`;
  return { ...sizing, state, finding: { reason: 'bottleneck', message, observed }, isMissed: true };
}

/** Returns the window that the proposal is based on. During and just after a trial, only the last seconds count. */
function shownWindow(
  { kind }: Rule,
  { state }: Outcome,
  { windows, nowMs }: Situation,
): RouteWindow {
  const usual = kind === 'latency' ? currentWindow(windows) : windows.stable;
  if (state === undefined || windows.short.timed === 0) return usual;
  const isAfterTrial =
    kind === 'latency' && !windowsSince(windows, state.endedAtMs, nowMs).includes(usual);
  return state.trial !== undefined || isAfterTrial ? windows.short : usual;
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
  if (value === undefined) {
    const waiting = isSilent(window)
      ? ` (${Math.round(window.concurrent)} requests in progress)`
      : '';
    return `${title} without responses to measure${waiting}`;
  }
  const load = `${title} at ${quantity(value, unit)} of a target of ${quantity(target, unit)}`;
  if (kind !== 'latency') return `${load} per task over ${tasks(ready)}${failuresText(window)}`;
  const isSized = state?.limitRate && state.trial === undefined && state.bottleneck === undefined;
  const each = isSized ? ` (one task handles ${quantity(HEADROOM * state.limitRate, '/s')})` : '';
  return `${load} with requests at ${quantity(window.rate, '/s')}${each}${failuresText(window)}`;
}

function failuresText({ rate, served, abandoned, rejected }: RouteWindow): string {
  const failed = rate > 0 ? 1 - served / rate - abandoned - rejected : 0;
  return Object.entries({ abandoned, rejected, failed })
    .filter(([, share]) => share >= NOTABLE_SHARE)
    .map(([outcome, share]) => `, ${percent(share)} ${outcome}`)
    .join('');
}

function targetText({ title, target, unit }: Rule): string {
  return `${title} of ${quantity(target, unit)}`;
}

function pointText(point: OperatingPoint): string {
  const { replicas, rate, latencyMs, missed, timed } = point;
  if (timed === 0) return `${tasks(replicas)} (no response)`;
  const served = `${quantity(rate, '')} of ${quantity(demandOf(point), '/s')} served`;
  const misses = missed ? `, ${percent(missed)} slow or rejected` : '';
  return `${tasks(replicas)} (${served}, median ${quantity(latencyMs, 'ms')}${misses})`;
}
