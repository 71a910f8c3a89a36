import { nsToMs } from '../../../shared/docker/units.ts';
import type {
  Bottleneck,
  CapacityState,
  OperatingPoint,
} from '../../../shared/gen/shoal/v1/autoscale.ts';
import { METRIC_WINDOW_MS } from '../../../shared/model/autoscale/autoscale.ts';
import {
  IDLE_BYTES,
  type LoadObjective,
  type Measurement,
  pointOf,
  proposedStep,
} from './load-objective.ts';
import { decayed } from './machine.ts';
import { OPEN, type Review, type Step, type Trial, type Verdict } from './objective.ts';

/** A value has changed if it differs by this factor. */
const CHANGE = 1.15;
/** A value is still rising if its fast window exceeds the stable one by this factor. */
const RISING = 1.05;
/** Factors by which the traffic must grow to count as more load, during a step and during a bottleneck. */
const MORE_TRAFFIC = { step: 1.25, bottleneck: 1.5 } as const;
/** Below this many bytes per second, a task has received less than one request in the metric's window. */
const SILENT_BYTES = 50;
const SILENT_AT_MAX_MS = 120_000;

/**
 * Decides whether more tasks lower the CPU, memory or processes of each task. They do not if each task needs that
 * much for itself.
 *
 * Saturated tasks keep using all of their CPU while tasks are added, just like tasks in an endless loop. CPU therefore
 * has a trial only while the tasks have no network traffic.
 */
export class FootprintObjective implements LoadObjective {
  readonly usefulReplicas = Infinity;
  readonly waitsForTrial = true;
  readonly hint: string;
  readonly #isCpu: boolean;
  readonly #seen: Measurement;

  constructor(isCpu: boolean, seen: Measurement) {
    this.#isCpu = isCpu;
    this.#seen = seen;
    this.hint = isCpu
      ? ', without any network traffic (set "warmup" if this is start-up cost)'
      : '';
  }

  start(): Step | undefined {
    return this.#isInDoubt ? proposedStep(this.#seen) : undefined;
  }

  revise(_: CapacityState, trial: Trial): Verdict {
    const isStarting = !this.#isCpu && this.#seen.replicas > trial.before.replicas;
    if (!this.#isInDoubt) return isStarting ? OPEN : { kind: 'resolved' };
    const { ready, maxReplicas, nowMs } = this.#seen;
    // No step is possible at the maximum, so only the lack of traffic can show that the tasks are not needed.
    if (this.#isCpu && ready >= maxReplicas && nowMs - trial.startedAtMs >= SILENT_AT_MAX_MS)
      return { kind: 'useless', after: pointOf(this.#seen), replicas: 1 };
    const next = proposedStep(this.#seen);
    return {
      kind: 'open',
      changes: { ...next, replicas: Math.max(trial.replicas, next.replicas) },
    };
  }

  evaluate({ bottleneck }: CapacityState, { before, readyAtMs }: Trial): Verdict {
    const { rules, value, ready, nowMs } = this.#seen;
    // New tasks reach their footprint slowly. The baseline stays, so that it is compared when the target is missed again.
    if (!this.#isInDoubt) return this.#isCpu ? { kind: 'resolved' } : OPEN;
    if (nowMs - readyAtMs < nsToMs(rules.warmupNs) + METRIC_WINDOW_MS) return OPEN;
    const next = proposedStep(this.#seen);
    // The load of each task has stayed about the same if the traffic has grown at least half as fast as the count.
    if (
      this.#hasMoreTraffic(before, Math.max(MORE_TRAFFIC.step, (1 + ready / before.replicas) / 2))
    )
      return { kind: 'helped', next, isDoubtful: true };
    // New tasks also lower the mean by not having reached their footprint yet.
    if (value * CHANGE < (before.value ?? 0))
      return { kind: 'helped', next: { ...next, before }, isDoubtful: true };
    const replicas = bottleneck === undefined ? before.replicas : decayed(bottleneck);
    return { kind: 'useless', after: pointOf(this.#seen), replicas };
  }

  review(_state: CapacityState, _bottleneck: Bottleneck, after: OperatingPoint): Review {
    const { fast, stable } = this.#seen.read;
    // A footprint at the edge of the tolerance would otherwise end its bottleneck, and get another task each time.
    const isAtEdge = !this.#isCpu && (stable?.ratio ?? 0) > 1 + this.#seen.rules.toleranceUp / 2;
    if (!this.#isInDoubt && !isAtEdge) return 'resolved';
    const hasRisen = this.#seen.value > CHANGE * (after.value ?? 0);
    if (!hasRisen) return 'unchanged';
    // Memory that has risen before the traffic did is the footprint, which `after` can have missed.
    const isRising = this.#isCpu || (fast?.ratio ?? Infinity) > RISING * (stable?.ratio ?? 0);
    return isRising && this.#hasMoreTraffic(after, MORE_TRAFFIC.bottleneck)
      ? 'changed'
      : 'worsened';
  }

  probe(): Step {
    return proposedStep(this.#seen);
  }

  learn(state: CapacityState): CapacityState {
    return state;
  }

  get #isInDoubt(): boolean {
    const { rules, read, activity, replicas } = this.#seen;
    const hasTraffic = (activity.networkBytes ?? Infinity) >= SILENT_BYTES;
    if (this.#isCpu && hasTraffic) return false;
    const isBurst =
      read.fast && read.fast.ratio >= rules.fast.threshold && read.fast.replicas > replicas;
    return Boolean(read.isMissed || isBurst);
  }

  /** Reports whether the traffic has grown by `factor`, and by more than idle tasks cause. */
  #hasMoreTraffic(earlier: OperatingPoint, factor: number): boolean {
    const { rate, replicas } = pointOf(this.#seen);
    return rate > factor * earlier.rate + IDLE_BYTES * Math.max(1, replicas - earlier.replicas);
  }
}
