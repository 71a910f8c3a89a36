import type { ForecastBudget } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { ceil } from '../ratio.ts';

// The budget compares a service with a reference, which is the count that the Kubernetes HPA would run for the same
// load. The forecast may use the spare capacity that the reference would have used, but it does so only while the
// service is overloaded or changes its count more often than the reference.

export const REFERENCE_INTERVAL_MS = 15_000;
export const REFERENCE_WINDOW_MS = 300_000;
const REFERENCE_TOLERANCE = 0.1;
/** The fraction of the reference's spare capacity that may be used. The rest covers errors in the estimate. */
const SPARE_SHARE = 0.95;
/** The balances are limited to what the reference accumulates in this time, on average. */
const BALANCE_SECONDS = 3 * 3600;
const MIN_CREDIT_LIMIT = 100;
const MIN_PRESSURE_LIMIT = 10;
/** The pressure from one second of overload while tasks are starting, relative to one change of the count. */
const OVERLOAD_PRESSURE = 0.2;

export const EMPTY_BUDGET: ForecastBudget = { spare: 0, changes: 0, credit: 0, pressure: 0 };

export type Usage = Readonly<{
  demand: number;
  replicas: number;
  isChanged: boolean;
  /** Whether the ready tasks are overloaded while more are starting. */
  isWaiting: boolean;
  seconds: number;
  /** The weight of this observation in the long-term averages. */
  weight: number;
}>;

export class Budget {
  readonly state: { -readonly [K in keyof ForecastBudget]: number };
  #reference: number | undefined;
  #recommendations: { atMs: number; replicas: number }[] = [];
  #changes = 0;

  constructor(stored: ForecastBudget) {
    this.state = { ...stored };
  }

  /** The fraction of the maximum headroom that is both affordable and useful, from 0 to 1. */
  get share(): number {
    const { credit, pressure } = this.state;
    return Math.max(0, Math.min(credit / this.#creditLimit, pressure / this.#pressureLimit, 1));
  }

  /** 1 while the service is within its budget, falling to 0 as the debt reaches its limit. */
  get solvency(): number {
    return Math.max(0, Math.min(1, 1 + this.state.credit / this.#creditLimit));
  }

  /** Makes one decision of the reference. Call it once per REFERENCE_INTERVAL_MS. */
  stepReference(
    demand: number,
    { min, max }: Readonly<{ min: number; max: number }>,
    windowMs: number,
    nowMs: number,
  ): void {
    const current = this.#reference ?? ceil(demand);
    const isSteady = Math.abs(demand - current) <= REFERENCE_TOLERANCE * current;
    const wanted = isSteady ? current : ceil(demand);
    // Only recommendations that are higher than all later ones can be the window's maximum.
    this.#recommendations = this.#recommendations.filter(
      ({ atMs, replicas }) => replicas > wanted && atMs <= nowMs && nowMs - atMs < windowMs,
    );
    this.#recommendations.push({ atMs: nowMs, replicas: wanted });
    const highest = this.#recommendations[0]?.replicas ?? wanted;
    const next = Math.min(max, Math.max(1, min, wanted, Math.min(current, highest)));
    if (this.#reference !== undefined && next !== current) this.#changes += 1;
    this.#reference = next;
  }

  account({ demand, replicas, isChanged, isWaiting, seconds, weight }: Usage): void {
    const { state } = this;
    const needed = Math.max(1, ceil(demand));
    const allowed = Math.max(0, (this.#reference ?? needed) - needed);
    const used = Math.max(0, replicas - needed);
    state.spare += weight * (allowed - state.spare);
    state.changes += weight * (this.#changes / seconds - state.changes);
    const credit = state.credit + (SPARE_SHARE * allowed - used) * seconds;
    state.credit = Math.max(-this.#creditLimit, Math.min(this.#creditLimit, credit));
    const added = Number(isChanged) + (isWaiting ? OVERLOAD_PRESSURE * seconds : 0);
    const pressure = state.pressure + added - this.#changes;
    state.pressure = Math.max(0, Math.min(this.#pressureLimit, pressure));
    this.#changes = 0;
  }

  get #creditLimit(): number {
    return Math.max(MIN_CREDIT_LIMIT, this.state.spare * BALANCE_SECONDS);
  }

  get #pressureLimit(): number {
    return Math.max(MIN_PRESSURE_LIMIT, this.state.changes * BALANCE_SECONDS);
  }
}
