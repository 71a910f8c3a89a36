import type { ForecastBudget } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { ceil } from '../ratio.ts';

// The budget compares a service with a reference, which is the count that the Kubernetes HPA would run for the same
// load. The forecast may use the spare capacity that the reference would have used, but it does so only while the
// service is overloaded or changes its count more often than the reference.

/** The fraction of the reference's spare capacity that may be used. The rest covers errors in the estimate. */
const SPARE_SHARE = 0.98;
/** The balances are limited to what the reference accumulates in this time, on average. */
const BALANCE_SECONDS = 3 * 3600;
/** The fraction of the credit limit that can be used in advance, so that a new service gets headroom at once. */
const ADVANCE = 0.25;
const MIN_CREDIT_LIMIT = 100;
const MIN_PRESSURE_LIMIT = 10;
/** The pressure from one second of overload while tasks are starting, relative to one change of the count. */
const OVERLOAD_PRESSURE = 0.2;
/** Churn builds up while the service changes its count more often than this multiple of the reference's changes. */
const ALLOWED_CHANGES = 1.25;

export const EMPTY_BUDGET: ForecastBudget = {
  spare: 0,
  changes: 0,
  credit: 0,
  pressure: 0,
  churn: 0,
};

export type Usage = Readonly<{
  demand: number;
  replicas: number;
  isChanged: boolean;
  reference: number;
  isReferenceChanged: boolean;
  /** Whether the ready tasks are overloaded while more are starting. */
  isWaiting: boolean;
  seconds: number;
  /** The weight of this observation in the long-term averages. */
  weight: number;
}>;

export class Budget {
  readonly state: { -readonly [K in keyof ForecastBudget]: number };

  constructor(stored: ForecastBudget) {
    this.state = { ...stored };
  }

  /** The fraction of the maximum headroom that is both affordable and useful, from 0 to 1. */
  get share(): number {
    const { credit, pressure } = this.state;
    return Math.max(
      0,
      Math.min(credit / this.#creditLimit + ADVANCE, pressure / this.#pressureLimit, 1),
    );
  }

  /** 1 while the service is within its budget, falling as its debt grows. */
  get solvency(): number {
    return Math.max(0, Math.min(1, 1 + ADVANCE + this.state.credit / this.#creditLimit));
  }

  /** Reports whether the count has changed clearly more often than the reference's. */
  get isChurning(): boolean {
    return this.state.churn > this.#pressureLimit / 2;
  }

  account(usage: Usage): void {
    const { demand, replicas, isChanged, reference, isWaiting, seconds, weight } = usage;
    const changes = Number(usage.isReferenceChanged);
    const { state } = this;
    const needed = Math.max(1, ceil(demand));
    const allowed = Math.max(0, reference - needed);
    const used = Math.max(0, replicas - needed);
    state.spare += weight * (allowed - state.spare);
    state.changes += weight * (changes / seconds - state.changes);
    const credit = state.credit + (SPARE_SHARE * allowed - used) * seconds;
    state.credit = Math.max(-this.#creditLimit, Math.min(this.#creditLimit, credit));
    const added = Number(isChanged) + (isWaiting ? OVERLOAD_PRESSURE * seconds : 0);
    const pressure = state.pressure + added - changes;
    state.pressure = Math.max(0, Math.min(this.#pressureLimit, pressure));
    const churn = state.churn + Number(isChanged) - ALLOWED_CHANGES * changes;
    state.churn = Math.max(0, Math.min(this.#pressureLimit, churn));
  }

  get #creditLimit(): number {
    return Math.max(MIN_CREDIT_LIMIT, this.state.spare * BALANCE_SECONDS);
  }

  get #pressureLimit(): number {
    return Math.max(MIN_PRESSURE_LIMIT, this.state.changes * BALANCE_SECONDS);
  }
}
