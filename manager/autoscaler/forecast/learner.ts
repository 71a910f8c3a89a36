import { nsToMs } from '../../../shared/docker/units.ts';
import type {
  AutoscaleSpec,
  ForecastStatus,
  LoadModel,
} from '../../../shared/gen/shoal/v1/autoscale.ts';
import { withAutoscaleDefaults } from '../../../shared/model/autoscale/autoscale.ts';
import { settingsOf } from '../../../shared/model/autoscale/settings-of.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { hashOf } from '../hash.ts';
import type { Decision, DecisionInput } from '../types.ts';
import { Model, type Settings } from './model.ts';
import type { Outlook } from './outlook.ts';
import { MINUTE_MS } from './rises.ts';
import { statusOf } from './status.ts';

/** Longer start times are counted as this long. */
const MAX_LEAD_MS = 15 * MINUTE_MS;
/** The weight of one task in the mean start time. */
const START_WEIGHT = 0.2;
/** The model is stored at the shorter interval in its first hour and after a rise, and otherwise at the longer one. */
const SHORT_INTERVAL_MS = 10 * MINUTE_MS;
const LONG_INTERVAL_MS = 60 * MINUTE_MS;

/** Storing this model removes the stored one. */
export const NO_MODEL: LoadModel = { ...new Model(undefined).toStored(), basis: 0, atMs: 0 };

type Request = DecisionInput['request'];

/** Learns one service's load and start time from its decisions. It performs no I/O and reads no clock. */
export class Learner {
  #settings: Settings;
  #cores: number | undefined;
  #basis: number;
  #model: Model;
  #startMs: number | undefined;
  /** The state of the model when it was last stored. */
  #saved: Readonly<{ observedMs: number; rises: unknown }>;
  #hasUnsavedLoad = false;

  constructor(spec: AutoscaleSpec, request: Request, stored: LoadModel | undefined) {
    this.#settings = { spec, rules: withAutoscaleDefaults(spec) };
    this.#cores = request.cores;
    this.#basis = basisOf(this.#settings, request);
    this.#model = new Model(stored?.basis === this.#basis ? stored : undefined);
    this.#startMs = stored?.startMs;
    this.#saved = this.#progress();
  }

  /** Applies a changed spec. Loads are relative to the targets, so new targets discard all but the start time. */
  configure(spec: AutoscaleSpec, request: Request): void {
    // Every change of the replica count is a change of the service's spec.
    if (request.cores === this.#cores && sameValue(spec, this.#settings.spec)) return;
    this.#cores = request.cores;
    this.#settings = { spec, rules: withAutoscaleDefaults(spec) };
    const basis = basisOf(this.#settings, request);
    if (basis === this.#basis) return;
    this.#basis = basis;
    this.#model = new Model(undefined);
    this.#saved = this.#progress();
  }

  /** Records how long a task needed to become ready. */
  taskStarted(afterMs: number): void {
    const seen = Math.min(afterMs, MAX_LEAD_MS);
    const mean = this.#startMs ?? seen;
    this.#startMs = mean + START_WEIGHT * (seen - mean);
  }

  outlook(nowMs: number): Outlook | undefined {
    return this.#model.outlook(this.#settings, this.#leadMs, nowMs);
  }

  /** Learns from the load that a decision measured. */
  observe({ situation, record, replicas }: Decision): void {
    if (situation === undefined) return;
    const seen = { situation, isChanged: replicas !== record.from, nowMs: record.atMs };
    this.#model.observe(seen, this.#settings, this.#leadMs);
    if (situation.demand > 0) this.#hasUnsavedLoad = true;
  }

  /** Reports whether the model should be stored. A service without load causes no writes. */
  get shouldSave(): boolean {
    const { observedMs, log } = this.#model;
    const isUrgent = this.#saved.observedMs < LONG_INTERVAL_MS || this.#saved.rises !== log.rises;
    const intervalMs = isUrgent ? SHORT_INTERVAL_MS : LONG_INTERVAL_MS;
    return this.#hasUnsavedLoad && observedMs - this.#saved.observedMs >= intervalMs;
  }

  /** Returns the model to store. If the write fails, the next one follows after the usual interval. */
  save(): LoadModel {
    this.#saved = this.#progress();
    this.#hasUnsavedLoad = false;
    return { ...this.#model.toStored(), basis: this.#basis, startMs: this.#startMs };
  }

  status(nowMs: number): ForecastStatus {
    const { metrics } = this.#settings.rules;
    const isLatencyOnly = metrics.every(({ kind }) => kind?.$case === 'latency');
    return statusOf(this.#model, this.#startMs, nowMs, { isLatencyOnly });
  }

  get #leadMs(): number {
    const delayMs = nsToMs(this.#settings.rules.up.stabilizeNs);
    return Math.round(Math.min(MAX_LEAD_MS, (this.#startMs ?? 0) + delayMs));
  }

  #progress() {
    return { observedMs: this.#model.observedMs, rises: this.#model.log.rises };
  }
}

/** Returns a hash of the settings that determine how much load one task stands for. */
function basisOf({ rules: { metrics } }: Settings, { cores }: Request): number {
  const isRelative = metrics.some(
    ({ kind }) => kind?.$case === 'cpu' && kind.value.utilization !== undefined,
  );
  const settings = Object.entries(settingsOf({ mode: '', max: 0, metrics, schedules: [] }))
    // New credentials do not change what is measured.
    .filter(([key]) => !key.endsWith('-secret') && !key.endsWith('.username'))
    .sort();
  return hashOf(JSON.stringify([settings, isRelative ? cores : 0]));
}
