import { nsToMs } from '../../../shared/docker/units.ts';
import type { AutoscaleMetric } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { metricName, missRuleOf } from '../../../shared/model/autoscale/autoscale.ts';
import { percentile } from '../../../shared/model/autoscale/values.ts';
import { limitsAt } from '../limits.ts';
import { recallState } from '../trial/state.ts';
import type { MetricInput, Question, Read } from '../types.ts';
import { NO_SAMPLES, unmeasuredRead } from '../unmeasured.ts';
import { control } from './control.ts';
import { isMet, isOnlyFlood } from './misses.ts';
import { findingOf, summaryOf, valueIn, withRecords } from './report.ts';
import { propose } from './steady.ts';
import { countIn, ENOUGH, MARGIN, windowsSince } from './windows.ts';

/** At zero replicas, a lower mean of requests in progress comes from requests that the proxies answer themselves. */
const HELD_REQUEST = 0.5;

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
  const target = rule.targetMs ?? (kind && 'perReplica' in kind.value ? kind.value.perReplica : 0);
  const unit = isLatency ? 'ms' : kind?.$case === 'requests' ? '/s' : '';
  const ready = input.tasks.filter(({ phase }) => phase === 'ready').length;
  // What was learned about latency is valid only for one target.
  const key = isLatency ? `${title} ${target}` : title;
  const known = unit === '/s' ? undefined : recallState(capacity, key, ready, nowMs);
  const empty: Read = { ...unmeasuredRead(name, target, NO_SAMPLES), unit, isRouted: true };
  if (windows === undefined) return { ...empty, capacity: known };

  const slowMs = isLatency ? target : MARGIN * (known?.usualMs || Infinity);
  const fleet = { replicas, ready, maxReplicas: limitsAt(rules, nowMs).max, nowMs, updating };
  const goal = { isLatency, target, slowMs, missBudget: 1 - rule.percentile };
  const { fast, short, stable, long } = windows;
  const isQuiet = Math.max(stable.timed, countIn(stable.arrivals, stable)) < ENOUGH;
  const isFlood = isOneClient === true && isOnlyFlood(long, known?.bottleneck, goal);
  const traffic = { windows, current: isQuiet ? long : stable, isFlood };
  const s = { ...fleet, ...goal, ...traffic, rules, warmupMs: nsToMs(rules.warmupNs) };
  const load = { demand: stable.rate / target, burst: fast.rate / target };
  const byRate: ReturnType<typeof control> = { ...load, ...propose(load.demand, s) };
  const { state, demand, burst, isBlind, replicas: proposal } = known ? control(known, s) : byRate;
  // During and just after a step, only the last seconds count.
  const usual = isLatency ? s.current : stable;
  const isStale = state?.trial || !windowsSince(s, state?.endedAtMs ?? 0).includes(usual);
  const window = isStale && short.timed > 0 ? short : usual;
  const value = valueIn(unit, window, ready);
  const ratio = (value ?? 0) / target;
  const fastValue = rules.fast.disabled ? undefined : valueIn(unit, fast, ready);
  const values = { value, fastValue, ratio: value === undefined ? undefined : ratio };
  const finding = state && findingOf(state, proposal, s);
  const isOpen = state?.trial !== undefined || finding !== undefined;
  return {
    ...empty,
    reading: { ...empty.reading, ...values, counted: ready, proposal, error: '' },
    state: 'ok',
    stable: { ratio, replicas: proposal },
    fast: burst === undefined || rules.fast.disabled ? undefined : propose(Math.max(0, burst), s),
    active: replicas === 0 ? fast.concurrent >= HELD_REQUEST : stable.rate + stable.concurrent > 0,
    demand,
    capacity: state && withRecords(state, s),
    finding,
    isBlind,
    isMissed: (isOpen && !isMet(usual, s)) || (!isLatency && ratio > 1 + rules.toleranceUp),
    isFailing: window.lost + window.failed > s.missBudget,
    isCalculated: state?.trial?.capacity !== undefined,
    summary: summaryOf({ title, unit, state }, window, s),
  };
}
