import { nsToMs } from '../../../shared/docker/units.ts';
import type { AutoscaleMetric, CapacityState } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { metricName } from '../../../shared/model/autoscale/autoscale.ts';
import { percentile } from '../../../shared/model/autoscale/values.ts';
import { limitsAt } from '../limits.ts';
import { proposeByTotal, toleranceOf } from '../ratio.ts';
import { recallState } from '../trial/state.ts';
import type { MetricInput, Question, Read } from '../types.ts';
import { control } from './control.ts';
import { missRuleOf } from './input.ts';
import { isMet, type Situation } from './misses.ts';
import { findingOf, summaryOf, valueIn, withRecords } from './report.ts';
import { type Sizing, steadyCount } from './steady.ts';
import { currentWindow, type RouteWindow, windowsSince } from './windows.ts';

/** At zero replicas, a lower mean of requests in progress comes from requests that the proxies answer themselves. */
const HELD_REQUEST = 0.5;
/** For a concurrency metric, responses are slow if their median exceeds the usual one by this factor. */
const SLOWDOWN = 2;

/** Evaluates a metric from the proxies' measurements. */
export function readRouted(
  metric: AutoscaleMetric,
  { windows, isOneClient }: Extract<MetricInput, { kind: 'routed' }>,
  { rules, input, capacity, nowMs }: Question,
): Read {
  const { kind } = metric;
  const { replicas, updating } = input;
  const isLatency = kind?.$case === 'latency';
  const rule = missRuleOf(metric);
  const name = metricName(metric);
  const title = isLatency ? `${name} ${percentile.write(rule.percentile)}` : name;
  const isByCount = kind?.$case === 'requests' || kind?.$case === 'concurrency';
  const target = isLatency ? nsToMs(kind.value.targetNs) : isByCount ? kind.value.perReplica : 0;
  const unit = isLatency ? 'ms' : kind?.$case === 'requests' ? '/s' : '';
  const ready = input.tasks.filter(({ phase }) => phase === 'ready').length;
  // What was learned about latency is valid only for one target.
  const key = isLatency ? `${title} ${target}` : title;
  const known = unit === '/s' ? undefined : recallState(capacity, key, ready, nowMs);
  const reading = { name, target, counted: 0, missing: 0, notReady: 0, error: '' };
  const common = { unit, indicatesActivity: true, fallback: undefined, isRouted: true } as const;
  if (windows === undefined) {
    const unknown = { stable: undefined, fast: undefined, active: undefined, capacity: known };
    const error = 'no samples from the proxies';
    return { ...common, ...unknown, reading: { ...reading, error }, state: 'unmeasured' };
  }

  const slowMs = isLatency ? target : SLOWDOWN * (known?.usualMs || Infinity);
  const fleet = { replicas, ready, maxReplicas: limitsAt(rules, nowMs).max, nowMs, updating };
  const goal = { isLatency, target, slowMs, missBudget: 1 - rule.percentile };
  const s = { ...fleet, ...goal, rules, windows, isOneClient: isOneClient === true };
  const { state, fast, demand, ...sizing } = known ? byCapacity(known, s) : byRate(s);
  // During and just after a step, only the last seconds count.
  const usual = isLatency ? currentWindow(windows) : windows.stable;
  const isStale =
    state?.trial || !windowsSince(windows, state?.endedAtMs ?? 0, nowMs).includes(usual);
  const window = isStale && windows.short.timed > 0 ? windows.short : usual;
  const value = valueIn(unit, window, ready);
  const ratio = (value ?? 0) / target;
  const fastValue = rules.fast.disabled ? undefined : valueIn(unit, windows.fast, ready);
  const values = { value, fastValue, ratio: value === undefined ? undefined : ratio };
  const finding = state && findingOf(state, sizing.replicas, s);
  const isOpen = state?.trial !== undefined || finding !== undefined;
  const { rate, concurrent } = windows.stable;
  return {
    ...common,
    reading: { ...reading, ...values, counted: ready, proposal: sizing.replicas },
    state: 'ok',
    stable: { ratio, replicas: sizing.replicas },
    fast,
    active: replicas === 0 ? windows.fast.concurrent >= HELD_REQUEST : rate + concurrent > 0,
    demand,
    capacity: state && withRecords(state, s),
    finding,
    isMissed: (isOpen && !isMet(usual, s)) || (!isLatency && ratio > 1 + rules.toleranceUp),
    isFailing: window.lost + window.failed > s.missBudget,
    isCalculated: state?.trial?.capacity !== undefined,
    summary: summaryOf({ title, unit, window, state }, s),
  };
}

type Outcome = Sizing & { state?: CapacityState };

function byRate({ target, rules, windows, replicas }: Situation): Outcome {
  const propose = ({ rate }: RouteWindow) =>
    proposeByTotal(rate, target, replicas, toleranceOf(rules));
  const fast = !rules.fast.disabled && { fast: propose(windows.fast) };
  const demand = windows.stable.rate / target;
  return { replicas: propose(windows.stable).replicas, demand, ...fast };
}

function byCapacity(known: CapacityState, s: Situation): Outcome {
  if (s.ready > 0) return control(known, s);
  const state = { ...known, ready: 0, trial: undefined, bottleneck: undefined };
  // Held requests count as in progress, but have no latency yet.
  return s.isLatency ? { replicas: s.replicas, state } : { ...steadyCount(state, s), state };
}
