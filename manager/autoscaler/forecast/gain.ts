import type { ForecastGain } from '../../../shared/gen/shoal/v1/autoscale.ts';

/** Each finished trial reduces the weight of the earlier ones by this factor. */
const DECAY = 0.9;

/** Until there are trials, an extrapolation is taken at face value. */
export const INITIAL_GAIN: ForecastGain = { predicted: 1, actual: 1 };

/**
 * Learns how much of an extrapolated growth comes true. The result is near 1 for a load that ramps up, and near 0 for
 * one that fluctuates. A trial runs whether or not the forecast was applied, so a gain of 0 can recover.
 */
export class Gain {
  sums: ForecastGain;
  #trial: Readonly<{ from: number; predicted: number; endMs: number }> | undefined;

  constructor(sums: ForecastGain) {
    this.sums = sums;
  }

  get value(): number {
    return Math.max(0, Math.min(1, this.sums.actual / this.sums.predicted));
  }

  /** Ends the running trial if it is due, and starts one if growth is predicted for the time `endMs`. */
  observe(demand: number, predicted: number, endMs: number, nowMs: number): void {
    const trial = this.#trial;
    if (trial !== undefined && nowMs >= trial.endMs) {
      this.sums = {
        predicted: this.sums.predicted * DECAY + trial.predicted,
        actual: this.sums.actual * DECAY + demand - trial.from,
      };
      this.#trial = undefined;
    }
    if (predicted > 0) this.#trial ??= { from: demand, predicted, endMs };
  }

  abandonTrial(): void {
    this.#trial = undefined;
  }
}
