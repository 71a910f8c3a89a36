import { DEFAULT_CPU_UTILIZATION } from '../../../shared/model/autoscale/autoscale.ts';
import { ceil, floor, withinTolerance } from '../ratio.ts';

export const REFERENCE_INTERVAL_MS = 15_000;
export const REFERENCE_WINDOW_MS = 300_000;
const TOLERANCE = { up: 0.1, down: 0.1 };
const TARGET_PERCENT = 100 * DEFAULT_CPU_UTILIZATION;

export type ReferenceRules = Readonly<{
  min: number;
  max: number;
  windowMs: number;
  leadMs: number;
}>;

/** Estimates the replica count that the Kubernetes HPA would run for the same load. */
export class Reference {
  replicas: number | undefined;
  /** Only recommendations that are higher than all later ones are kept, so the first is the window's maximum. */
  #recommendations: { atMs: number; replicas: number }[] = [];
  /** The counts during the last start time, the lowest of which is the number of ready tasks. */
  #counts: number[] = [];
  /** The highest demand that one task has shown. A task with a CPU limit cannot show more, whatever the load is. */
  #saturation = 1 / DEFAULT_CPU_UTILIZATION;

  observe(demandPerTask: number): void {
    this.#saturation = Math.max(this.#saturation, demandPerTask);
  }

  /** Makes one decision, and reports whether it changed the count. Call it once per REFERENCE_INTERVAL_MS. */
  step(demand: number, { min, max, windowMs, leadMs }: ReferenceRules, nowMs: number): boolean {
    const before = this.replicas;
    const current = before ?? Math.max(1, ceil(demand));
    this.#counts = [...this.#counts, current].slice(-1 - Math.ceil(leadMs / REFERENCE_INTERVAL_MS));
    const seen = Math.min(demand, Math.min(...this.#counts) * this.#saturation);
    // The HPA truncates the utilization to whole percents.
    const ratio = floor((seen / current) * TARGET_PERCENT) / TARGET_PERCENT;
    const wanted = withinTolerance(ratio, TOLERANCE) ? current : ceil(ratio * current);
    this.#recommendations = this.#recommendations.filter(
      ({ atMs, replicas }) => replicas > wanted && atMs <= nowMs && nowMs - atMs < windowMs,
    );
    this.#recommendations.push({ atMs: nowMs, replicas: wanted });
    const highest = this.#recommendations[0]?.replicas ?? wanted;
    this.replicas = Math.min(max, Math.max(1, min, wanted, Math.min(current, highest)));
    return before !== undefined && this.replicas !== before;
  }
}
