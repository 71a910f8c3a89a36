/** A number of events, such as errors, in a number of trials. */
export type Proportion = Readonly<{ events: number; trials: number }>;

const SEARCH_STEPS = 60;

export function rateOf({ events, trials }: Proportion): number {
  return trials > 0 ? events / trials : 0;
}

/**
 * Returns the evidence that the true rate of `candidate` exceeds the true rate of `baseline` by more than `margin`, in
 * standard deviations. It is 0 unless the observed rates differ by more than the margin.
 *
 * This is a likelihood ratio test of two binomial samples. The usual normal approximation would overrate a few errors
 * among a few requests.
 */
export function excessEvidence(
  candidate: Proportion,
  baseline: Proportion,
  margin: number,
): number {
  if (rateOf(candidate) <= rateOf(baseline) + margin || baseline.trials <= 0) return 0;
  const cost = (rate: number) => divergence(candidate, rate + margin) + divergence(baseline, rate);
  // Find the most likely rates that are within the margin. The cost is convex, and its minimum is in this range.
  let [low, high] = [rateOf(baseline), rateOf(candidate) - margin];
  for (let step = 0; step < SEARCH_STEPS; step++) {
    const third = (high - low) / 3;
    if (cost(low + third) < cost(high - third)) high -= third;
    else low += third;
  }
  return Math.sqrt(2 * Math.max(0, cost((low + high) / 2)));
}

/** Returns the log of the ratio between the sample's likelihood at its observed rate and at `rate`. */
function divergence(sample: Proportion, rate: number): number {
  const term = (observed: number, expected: number) =>
    observed <= 0 ? 0 : observed * Math.log(observed / Math.max(expected, Number.EPSILON));
  const observed = rateOf(sample);
  return sample.trials * (term(observed, rate) + term(1 - observed, 1 - rate));
}
