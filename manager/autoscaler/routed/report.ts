// The texts and figures that explain a routed metric. They do not affect the count.
import { nsToMs } from '../../../shared/docker/units.ts';
import type { CapacityState, OperatingPoint } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { percent, quantity, tasks, type Unit } from '../format.ts';
import { ceil } from '../ratio.ts';
import { bottleneckFinding, trialFinding } from '../trial/outcome.ts';
import type { Finding } from '../types.ts';
import { demandOf, pointOf } from './comparison.ts';
import { isMet, isUnreachable, type Situation, UTILIZATION } from './misses.ts';
import { DRAIN_S, needOf } from './step.ts';
import { countIn, currentWindow, ENOUGH, FEW, type RouteWindow, windowsSince } from './windows.ts';

/** Descriptions omit smaller shares of the requests. */
const NOTABLE_SHARE = 0.01;
/** The peak of the arrivals is that of this period. */
const PEAK_MS = 86_400_000;

const perSecond = (rate: number) => quantity(rate, '/s');

/** Returns a metric's value in the unit of its target. A window without responses has no latency. */
export function valueIn(unit: Unit, window: RouteWindow, ready: number): number | undefined {
  if (unit === 'ms') return window.latencyMs || undefined;
  return (unit === '/s' ? window.rate : window.concurrent) / Math.max(1, ready);
}

type Subject = Readonly<{ title: string; unit: Unit; window: RouteWindow }>;

export function summaryOf(subject: Subject & { state: CapacityState | undefined }, s: Situation) {
  const { title, unit, state } = subject;
  const target = quantity(s.target, unit);
  const describe = (window: RouteWindow) => {
    const value = valueIn(unit, window, s.ready);
    const basis = s.isLatency
      ? `with requests at ${perSecond(window.arrivals)}`
      : `per task over ${tasks(s.ready)}`;
    const load =
      value === undefined
        ? `without responses to measure (${Math.round(window.concurrent)} in progress)`
        : `at ${quantity(value, unit)} of a target of ${target} ${basis}`;
    return `${title} ${load}${lossesText(window)}${state ? calculationText(state, window, s) : ''}`;
  };
  const fast = `${describe(s.windows.fast)} in the fast window`;
  return { target: `${title} of ${target}`, stable: describe(subject.window), fast };
}

/** Returns the calculation of the count, or nothing if the capacity of a task is unknown. */
function calculationText(state: CapacityState, window: RouteWindow, s: Situation): string {
  const { trial, bottleneck, limitRate } = state;
  const capacity = trial ? trial.capacity : !bottleneck && s.isLatency && limitRate;
  if (!capacity) return '';
  const point = trial?.before ?? pointOf(window, s.ready);
  const arrivals = perSecond(demandOf(point));
  const load =
    needOf(point, 1) > demandOf(point) / UTILIZATION
      ? `(${arrivals} + ${point.waiting} waiting / ${DRAIN_S} s)`
      : `${arrivals} / ${percent(UTILIZATION)}`;
  return `; ${load} / ${perSecond(capacity)} per task = ${tasks(ceil(needOf(point, capacity)))}`;
}

function lossesText({ abandoned, rejected, lost, failed }: RouteWindow): string {
  const unanswered = lost - abandoned - rejected;
  return Object.entries({ abandoned, rejected, unanswered, failed: failed * (1 - lost) })
    .filter(([, share]) => share >= NOTABLE_SHARE)
    .map(([outcome, share]) => `, ${percent(share)} ${outcome}`)
    .join('');
}

/** Explains why a metric that misses its target proposes no more than `replicas` tasks. */
export function findingOf(state: CapacityState, replicas: number, s: Situation) {
  const { trial, bottleneck, wokenAtMs } = state;
  const window = currentWindow(s.windows);
  if (trial)
    return isMet(window, s) && !s.windows.queue
      ? undefined
      : trialFinding(trial, s.replicas, pointText);
  if (bottleneck) return bottleneckFinding(bottleneck, replicas, pointText);
  // Slow responses of the first task after a start from zero do not show a bottleneck.
  const warm = windowsSince(s.windows, wokenAtMs + nsToMs(s.rules.warmupNs), s.nowMs);
  const isEvident = warm.includes(window) && window.missed * window.timed >= FEW;
  if (!isEvident || !isUnreachable(s)) return undefined;
  const observed = 'responses are slow although requests do not queue';
  const message = `more replicas do not help: ${observed}`;
  return { reason: 'bottleneck', message, observed } satisfies Finding;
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

/** Records the rate of a task that works at its capacity, and the peak of the arrivals. */
export function withRecords(state: CapacityState, s: Situation): CapacityState {
  const { peakRate = 0, peakAtMs = 0, bottleneck } = state;
  const { arrivals } = s.windows.short;
  const full = windowsSince(s.windows, state.changedAtMs, s.nowMs).findLast(
    (each) => each !== s.windows.long && each.isSaturated && countIn(each.answered, each) >= ENOUGH,
  );
  const isPeak = arrivals > peakRate || s.nowMs - peakAtMs > PEAK_MS;
  // Behind a bottleneck, the rate of one task says nothing about that of more.
  const measuredRate = bottleneck ? undefined : full ? full.answered / s.ready : state.measuredRate;
  return { ...state, measuredRate, ...(isPeak && { peakRate: arrivals, peakAtMs: s.nowMs }) };
}
