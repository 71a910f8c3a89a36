import { nsToMs } from '../../../shared/docker/units.ts';
import type { AutoscaleSpec, LoadModel } from '../../../shared/gen/shoal/v1/autoscale.ts';
import type { FilledAutoscaleSpec } from '../../../shared/model/autoscale/autoscale.ts';
import { limitsAt } from '../limits.ts';
import { GAP_MS } from '../memory.ts';
import { Budget, EMPTY_BUDGET } from './budget.ts';
import { Gain, INITIAL_GAIN } from './gain.ts';
import {
  extrapolate,
  GROWTHS,
  type Growth,
  type Outlook,
  RECENT_MS,
  SETTLE_MS,
  type Situation,
  SMOOTHING_MS,
} from './outlook.ts';
import { REFERENCE_INTERVAL_MS, REFERENCE_WINDOW_MS, Reference } from './reference.ts';
import { type ExpectedRise, expectedRises, MINUTE_MS, RiseLog, riseUntil } from './rises.ts';

/** The forecast applies once the load has been observed for this long. */
export const TRAINING_MS = 30 * MINUTE_MS;
/** Time constants of the averages. */
const LEVEL_MS = 15 * MINUTE_MS;
const SPREAD_MS = 120 * MINUTE_MS;
const LONG_TERM_MS = 24 * 60 * MINUTE_MS;
/** For a normal distribution, the ratio of the standard deviation to the mean absolute deviation. */
const SIGMA = 1.25;
/** The headroom is between these numbers of standard deviations above the level, depending on the budget. */
const MIN_SIGMAS = -1;
const MAX_SIGMAS = 4;
/** Below this share of the budget, the headroom fades to zero. */
const FADE_SHARE = 0.1;
/** A load is smooth if its standard deviation is below this fraction of its level, or below half a task. */
const SMOOTH_DEVIATION = 0.1;
/** Tasks for an expected rise are ready this long before the rise. */
const RISE_MARGIN_MS = 15_000;

/** The autoscaling spec as declared, which shows the rules that the user set, and with its defaults. */
export type Settings = Readonly<{ spec: AutoscaleSpec; rules: FilledAutoscaleSpec }>;

type Observation = Readonly<{ situation: Situation; isChanged: boolean; nowMs: number }>;

/** The statistics of one service's load. All loads are in tasks, like `Situation.demand`. */
export class Model {
  observedMs: number;
  level: number;
  peak: number;
  headroom = 0;
  readonly budget: Budget;
  readonly log: RiseLog;
  /**
   * The mean absolute deviations of the recent average from the level, and of the demand from the recent average.
   * They are relative to the square root of the level, because random arrivals vary that way.
   */
  #spread: number;
  #noise: number;
  #recent = 0;
  #smoothed: number | undefined;
  #atMs: number;
  readonly #reference = new Reference();
  #referenceAtMs = Number.NEGATIVE_INFINITY;
  #changedAtMs = Number.NEGATIVE_INFINITY;
  readonly #gains: Readonly<Record<Growth, Gain>>;
  #expected: Readonly<{ from: unknown; rises: readonly ExpectedRise[] }> | undefined;

  constructor(stored: LoadModel | undefined) {
    this.observedMs = stored?.observedMs ?? 0;
    this.level = stored?.level ?? 0;
    this.peak = stored?.peak ?? 0;
    this.budget = new Budget(stored?.budget ?? EMPTY_BUDGET);
    this.log = new RiseLog(stored?.rises ?? [], stored?.jitter ?? 0);
    this.#spread = stored?.spread ?? 0;
    this.#noise = stored?.noise ?? 0;
    this.#atMs = stored?.atMs ?? Number.NEGATIVE_INFINITY;
    this.#gains = {
      surge: new Gain(stored?.surge ?? INITIAL_GAIN),
      trend: new Gain(stored?.trend ?? INITIAL_GAIN),
    };
  }

  /** The standard deviation of the load around its level. */
  get deviation(): number {
    return SIGMA * this.#spread * this.#scale;
  }

  observe(
    { situation, isChanged, nowMs }: Observation,
    { spec, rules }: Settings,
    leadMs: number,
  ): void {
    const { demand, replicas, readyTasks } = situation;
    const elapsedMs = nowMs - this.#atMs;
    if (isChanged) this.#changedAtMs = nowMs;
    this.#atMs = nowMs;
    if (this.#smoothed === undefined || elapsedMs < 0 || elapsedMs > GAP_MS) {
      this.#resume(demand, elapsedMs);
      return;
    }
    if (elapsedMs === 0) return;

    const trend = {
      leadMs,
      recent: this.#recent,
      smoothed: this.#smoothed,
      noise: this.#noiseDeviation,
    };
    const endMs = nowMs + leadMs + SETTLE_MS + RECENT_MS;
    for (const growth of GROWTHS) {
      const predicted = replicas === 0 ? 0 : extrapolate(growth, trend, situation);
      this.#gains[growth].observe(this.#recent, predicted, endMs, nowMs);
    }

    const surprise = demand - this.#recent;
    const recent = this.#recent + (elapsedMs / RECENT_MS) * surprise;
    this.#recent = recent;
    this.log.observe(recent, leadMs, nowMs);
    this.observedMs += elapsedMs;
    // A young model uses plain means, so that its initial values have no weight.
    const weight = (overMs: number) => elapsedMs / Math.min(overMs, this.observedMs);
    this.#smoothed += (elapsedMs / SMOOTHING_MS) * (recent - this.#smoothed);
    this.level += weight(LEVEL_MS) * (recent - this.level);
    const scale = this.#scale;
    this.#spread += weight(SPREAD_MS) * (Math.abs(recent - this.level) / scale - this.#spread);
    this.#noise += weight(SPREAD_MS) * (Math.abs(surprise) / scale - this.#noise);
    this.peak = Math.max(recent, this.peak * (1 - elapsedMs / (2 * LONG_TERM_MS)));

    if (readyTasks > 0) this.#reference.observe(demand / readyTasks);
    let isReferenceChanged = false;
    if (Math.abs(nowMs - this.#referenceAtMs) >= REFERENCE_INTERVAL_MS) {
      this.#referenceAtMs = nowMs;
      // A user who sets the scale-down window has chosen how much spare capacity to pay for.
      const windowNs = spec.down?.stabilizeNs;
      const windowMs = windowNs === undefined ? REFERENCE_WINDOW_MS : nsToMs(windowNs);
      const { min, max } = limitsAt(rules, nowMs);
      isReferenceChanged = this.#reference.step(recent, { min, max, windowMs, leadMs }, nowMs);
      this.#updateHeadroom();
    }
    this.budget.account({
      demand: recent,
      replicas,
      isChanged,
      reference: this.#reference.replicas ?? 0,
      isReferenceChanged,
      isWaiting: readyTasks < replicas && demand > readyTasks * rules.fast.threshold,
      seconds: elapsedMs / 1000,
      weight: weight(LONG_TERM_MS),
    });
  }

  /** Returns the input for a decision, or undefined while the model is too young or has no recent observation. */
  outlook({ spec, rules }: Settings, leadMs: number, nowMs: number): Outlook | undefined {
    const smoothed = this.#smoothed;
    if (smoothed === undefined || this.observedMs < TRAINING_MS) return undefined;
    if (Math.abs(nowMs - this.#atMs) > GAP_MS) return undefined;
    const { solvency, isChurning } = this.budget;
    // A service that has exceeded its budget gets the tasks for a rise just in time, one minute's worth at a time.
    const isInDebt = solvency < 1;
    const readyAtMs = nowMs + leadMs + (isInDebt ? 0 : RISE_MARGIN_MS);
    let rise: ExpectedRise | undefined;
    let trust = solvency;
    for (const each of this.expected(nowMs)) {
      if (each.atMs > readyAtMs) break;
      const due = isInDebt ? riseUntil(each, readyAtMs) : each;
      if (due.demand > (rise?.demand ?? 0)) rise = due;
      // The earlier rises show where this one ends, so extrapolating it would only overshoot.
      if (this.#recent <= each.demand * (1 + rules.toleranceUp)) trust = 0;
    }
    const isSmooth = this.deviation < Math.max(0.5, SMOOTH_DEVIATION * this.level);
    const hasDownRules =
      spec.down?.stabilizeNs !== undefined || Boolean(spec.down?.policies.length);
    const isSettling = nowMs >= this.#changedAtMs && nowMs < this.#changedAtMs + SETTLE_MS;
    const kept = isChurning && !hasDownRules ? (this.#reference.replicas ?? 0) : 0;
    return {
      leadMs,
      headroom: this.headroom,
      retained: isSmooth ? kept : 0,
      deferred: kept,
      rise,
      addsRiseAtOnce: !spec.up?.policies.length && !spec.up?.select,
      recent: this.#recent,
      smoothed,
      noise: this.#noiseDeviation,
      // With several metrics, the noise of one must not hide a burst in another.
      filtersNoise: spec.fast === undefined && rules.metrics.length === 1,
      peak: this.peak,
      gains: {
        surge: rules.fast.disabled ? 0 : this.#gains.surge.value * trust,
        trend: this.#gains.trend.value * trust,
      },
      drift: spec.toleranceUp === undefined && !isChurning ? rules.toleranceUp / 2 : undefined,
      holdUntilMs: isSettling && !hasDownRules ? this.#changedAtMs + SETTLE_MS : 0,
    };
  }

  /** Returns the expected rises, earliest first. They are computed again when a rise is added or has passed. */
  expected(nowMs: number): readonly ExpectedRise[] {
    const { rises } = this.log;
    const first = this.#expected?.rises[0];
    if (this.#expected?.from !== rises || (first !== undefined && first.untilMs <= nowMs)) {
      this.#expected = { from: rises, rises: expectedRises(rises, nowMs) };
    }
    return this.#expected.rises;
  }

  toStored(): Omit<LoadModel, 'basis' | 'startMs'> {
    return {
      atMs: this.#atMs,
      observedMs: Math.round(this.observedMs),
      level: this.level,
      spread: this.#spread,
      noise: this.#noise,
      peak: this.peak,
      jitter: this.log.jitter,
      budget: { ...this.budget.state },
      surge: this.#gains.surge.sums,
      trend: this.#gains.trend.sums,
      rises: [...this.log.rises],
    };
  }

  /** Continues after a leader change, a gap in the samples or a step of the clock. The missing time is not counted. */
  #resume(demand: number, elapsedMs: number): void {
    this.#recent = demand;
    this.#smoothed = demand;
    for (const growth of GROWTHS) this.#gains[growth].abandonTrial();
    // The old level keeps the weight that it would have if the current load had lasted through the gap.
    this.level = demand + (this.level - demand) * Math.exp(-Math.abs(elapsedMs) / LEVEL_MS);
    this.#expected = undefined;
    this.#updateHeadroom();
  }

  #updateHeadroom(): void {
    const { share } = this.budget;
    const sigmas = MIN_SIGMAS + (MAX_SIGMAS - MIN_SIGMAS) * share;
    const load = this.level + sigmas * this.deviation;
    const wanted = Math.max(0, load * Math.min(1, share / FADE_SHARE));
    // The dead band keeps the headroom itself from causing changes.
    const band = 0.25 + Math.max(0.5, 0.1 * this.headroom);
    if (Math.abs(wanted - this.headroom) > band) this.headroom = Math.round(wanted);
  }

  get #scale(): number {
    return Math.sqrt(Math.max(this.level, 0.1));
  }

  get #noiseDeviation(): number {
    return SIGMA * this.#noise * this.#scale;
  }
}
