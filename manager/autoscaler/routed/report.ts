// The texts and figures that explain a routed metric. They do not affect the count.
import type { CapacityState, OperatingPoint } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { percent, quantity, tasks, type Unit } from '../format.ts';
import { ceil } from '../ratio.ts';
import { bottleneckFinding, trialFinding } from '../trial/outcome.ts';
import type { Read } from '../types.ts';
import { demandOf } from './comparison.ts';
import { isMet, isUnreachable } from './misses.ts';
import { DRAIN_S, needOf } from './step.ts';
import type { RouteWindow, Situation } from './windows.ts';
import { ENOUGH, FEW, MEMORY_MS, pointOf, UTILIZATION, windowsSince } from './windows.ts';

/** Descriptions omit smaller shares of the requests. */
const NOTABLE_SHARE = 0.01;
const perSecond = (rate: number) => quantity(rate, '/s');

/** Returns a metric's value in the unit of its target. A window without responses has no latency. */
export function valueIn(unit: Unit, window: RouteWindow, ready: number): number | undefined {
  if (unit === 'ms') return window.latencyMs || undefined;
  return (unit === '/s' ? window.rate : window.concurrent) / Math.max(1, ready);
}

type Subject = Readonly<{ title: string; unit: Unit; state: CapacityState | undefined }>;

export function summaryOf({ title, unit, state }: Subject, shown: RouteWindow, s: Situation) {
  const target = quantity(s.target, unit);
  const describe = (window: RouteWindow) => {
    const value = valueIn(unit, window, s.ready);
    const [rate, busy] = [perSecond(window.arrivals), Math.round(window.concurrent)];
    const basis = s.isLatency ? `with requests at ${rate}` : `per task over ${tasks(s.ready)}`;
    const load =
      value === undefined
        ? `without responses to measure (${busy} in progress)`
        : `at ${quantity(value, unit)} of a target of ${target} ${basis}`;
    return `${title} ${load}${lossesText(window)}${state ? calculationText(state, window, s) : ''}`;
  };
  const fast = `${describe(s.windows.fast)} in the fast window`;
  return { target: `${title} of ${target}`, stable: describe(shown), fast };
}

/** Returns the calculation of the count, or nothing unless the capacity of a task was measured under a backlog. */
function calculationText(state: CapacityState, window: RouteWindow, s: Situation): string {
  const { trial, bottleneck, limitRate, measuredRate } = state;
  const capacity = trial ? trial.capacity : !bottleneck && s.isLatency && limitRate;
  if (!capacity || !(measuredRate || trial?.before?.waiting)) return '';
  const point = trial?.before ?? pointOf(window, s.ready);
  const arrivals = perSecond(demandOf(point));
  const isBacklog = needOf(point, 1) > demandOf(point) / UTILIZATION;
  const backlog = `(${arrivals} + ${point.waiting} waiting / ${DRAIN_S} s)`;
  const load = isBacklog ? backlog : `${arrivals} / ${percent(UTILIZATION)}`;
  return `; ${load} / ${perSecond(capacity)} per task = ${tasks(ceil(needOf(point, capacity)))}`;
}

function lossesText({ abandoned, rejected, shed = 0, lost, failed }: RouteWindow): string {
  const unanswered = lost - abandoned - rejected - shed;
  const byQueue = { 'rejected by the request queue': shed };
  return Object.entries({
    abandoned,
    rejected,
    ...byQueue,
    unanswered,
    failed: failed * (1 - lost),
  })
    .filter(([, share]) => share >= NOTABLE_SHARE)
    .map(([outcome, share]) => `, ${percent(share)} ${outcome}`)
    .join('');
}

/** Explains why a metric that misses its target proposes no more than `replicas` tasks. */
export function findingOf(state: CapacityState, replicas: number, s: Situation): Read['finding'] {
  const { trial, bottleneck, wokenAtMs, endedAtMs } = state;
  const isCalm = isMet(s.current, s) && !s.windows.queue;
  if (trial) return isCalm ? undefined : trialFinding(trial, s.replicas, pointText);
  if (bottleneck) return bottleneckFinding(bottleneck, replicas, pointText);
  // Slow responses of the first task after a start from zero, or of an overload that has ended, do not show a bottleneck.
  const isWarm = windowsSince(s, Math.max(wokenAtMs + s.warmupMs, endedAtMs)).includes(s.current);
  if (!isWarm || s.current.missed * s.current.timed < FEW || !isUnreachable(s)) return undefined;
  const observed = 'responses are slow although requests do not queue';
  return { reason: 'bottleneck', message: `more replicas do not help: ${observed}`, observed };
}

function pointText(point: OperatingPoint): string {
  const { replicas, rate, latencyMs, missed, failed = 0 } = point;
  if (rate === 0 && latencyMs === 0) return `${tasks(replicas)} (no response)`;
  const parts = [
    `${quantity(rate, '')} of ${perSecond(demandOf(point))} served`,
    latencyMs > 0 && `median ${quantity(latencyMs, 'ms')}`,
    missed && `${percent(missed)} slow or rejected`,
    failed >= NOTABLE_SHARE && `${percent(failed)} errors`,
  ];
  return `${tasks(replicas)} (${parts.filter(Boolean).join(', ')})`;
}

/** Records the peak of the arrivals, and a task's rate while requests wait. The best window counts, because others can include idle time. */
export function withRecords(state: CapacityState, s: Situation): CapacityState {
  const { peakRate = 0, peakAtMs = 0, bottleneck, measuredRate: known } = state;
  const { arrivals } = s.windows.short;
  const [, ...fresh] = s.windows.queue ? windowsSince(s, state.changedAtMs) : [];
  const rates = fresh.map((each) => (each.isSaturated && each.timed >= ENOUGH ? each.answered : 0));
  const isPeak = arrivals > peakRate || s.nowMs - peakAtMs > MEMORY_MS.measured;
  // Behind a bottleneck, the rate of one task says nothing about that of more.
  const measuredRate = bottleneck ? undefined : Math.max(0, ...rates) / s.ready || known;
  return { ...state, measuredRate, ...(isPeak && { peakRate: arrivals, peakAtMs: s.nowMs }) };
}
