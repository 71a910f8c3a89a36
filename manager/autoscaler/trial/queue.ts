import type {
  AutoscaleMetric,
  Bottleneck,
  CapacityState,
  OperatingPoint,
} from '../../../shared/gen/shoal/v1/autoscale.ts';
import {
  IDLE_BYTES,
  type LoadObjective,
  type Measurement,
  pointOf,
  proposedStep,
} from './load-objective.ts';
import { OPEN, type Review, type Step, type Trial, type Verdict } from './objective.ts';

/**
 * How long a queue must not have become shorter. A list shrinks when a job is taken. A stream also counts the jobs in
 * progress, so it shrinks only when a job is finished.
 */
const PATIENCE_MS = { list: 60_000, stream: 300_000 } as const;
/** A task that uses fewer cores than this is idle. */
const IDLE_CORES = 0.02;

/**
 * Decides whether more workers shorten a queue. A queue can also grow because jobs arrive faster, and removing workers
 * would then do harm. Workers therefore count as useless only if the queue has never become shorter, and they are idle
 * or keep failing.
 */
export class QueueObjective implements LoadObjective {
  readonly usefulReplicas = Infinity;
  readonly waitsForTrial = false;
  readonly hint = '; the queue never became shorter, and the tasks were idle or kept failing';
  readonly #patienceMs: number;
  readonly #seen: Measurement;
  /** The latest length of the queue. */
  readonly #length: number;

  constructor({ kind }: AutoscaleMetric, seen: Measurement) {
    this.#patienceMs = PATIENCE_MS[kind?.$case === 'redisList' ? 'list' : 'stream'];
    this.#seen = seen;
    this.#length = seen.read.reading.fastValue ?? seen.value;
  }

  start(): Step | undefined {
    const { read, replicas, maxReplicas, activity } = this.#seen;
    // Without a step, idle workers cannot be distinguished from workers that wait in long jobs.
    return read.isMissed && (replicas < maxReplicas || activity.isCrashing)
      ? this.probe()
      : undefined;
  }

  revise(_: CapacityState, trial: Trial): Verdict {
    // Tasks that start slowly are not useless, so only failures end the wait for them.
    return this.#verdict(trial, this.#seen.activity.isCrashing ? trial.startedAtMs : Infinity);
  }

  evaluate(_: CapacityState, trial: Trial): Verdict {
    return this.#verdict(
      trial,
      this.#seen.activity.isCrashing ? trial.startedAtMs : trial.readyAtMs,
    );
  }

  review(_state: CapacityState, { replicas }: Bottleneck, after: OperatingPoint): Review {
    const { read, value } = this.#seen;
    const isShorter = this.#length < Math.max(value, after.value ?? 0);
    const isSmall = (read.stable?.replicas ?? 0) <= replicas;
    return isShorter || isSmall || this.#areWorking === true ? 'resolved' : 'unchanged';
  }

  probe(): Step {
    const step = proposedStep(this.#seen);
    const before = { ...step.before, replicas: this.#seen.replicas, value: this.#length };
    return { ...step, before, peakRate: this.#length };
  }

  learn(state: CapacityState): CapacityState {
    return state;
  }

  #verdict({ before, peakRate }: Trial, sinceMs: number): Verdict {
    const { read, replicas, nowMs } = this.#seen;
    if (this.#length < peakRate) return { kind: 'resolved' };
    const isStuck = read.isMissed && nowMs - sinceMs >= this.#patienceMs;
    if (!isStuck)
      return this.#length > peakRate ? { kind: 'open', changes: { peakRate: this.#length } } : OPEN;
    if (this.#areWorking === undefined) return OPEN;
    if (this.#areWorking) return { kind: 'resolved' };
    const after = { ...pointOf(this.#seen), replicas, value: this.#length };
    return { kind: 'useless', after, replicas: before.replicas < replicas ? before.replicas : 1 };
  }

  /** Undefined without samples, as after a leader change. That neither starts nor ends a bottleneck. */
  get #areWorking(): boolean | undefined {
    const { networkBytes, cpuCores, isCrashing } = this.#seen.activity;
    if (isCrashing) return false;
    if ((networkBytes ?? 0) >= IDLE_BYTES || (cpuCores ?? 0) >= IDLE_CORES) return true;
    return networkBytes === undefined || cpuCores === undefined ? undefined : false;
  }
}
