/** The weights of a histogram by bucket number. Empty buckets are absent. */
export type Histogram = Record<string, number>;

/** Each bucket's upper bound is 5 % above the previous one, which limits the error of a percentile. */
const GROWTH = 1.05;

/** Adds a value. `unit` is the upper bound of the first bucket. */
export function addValue(histogram: Histogram, unit: number, value: number, weight: number): void {
  const bucket = Math.ceil(Math.log(Math.max(1, value / unit)) / Math.log(GROWTH));
  histogram[bucket] = (histogram[bucket] ?? 0) + weight;
}

/** Multiplies all weights by `factor`, and removes the buckets whose weight falls below `minimum`. */
export function scaleWeights(histogram: Histogram, factor: number, minimum: number): void {
  for (const [bucket, weight] of Object.entries(histogram)) {
    if (weight * factor < minimum) delete histogram[bucket];
    else histogram[bucket] = weight * factor;
  }
}

/** Returns an upper bound for `share` of the combined weight, or undefined if the histograms are empty. */
export function percentile(
  histograms: readonly Histogram[],
  unit: number,
  share: number,
): number | undefined {
  const buckets = histograms
    .flatMap((histogram) => Object.entries(histogram))
    .map(([bucket, weight]) => ({ bucket: Number(bucket), weight }))
    .sort((a, b) => a.bucket - b.bucket);
  const wanted = share * buckets.reduce((sum, { weight }) => sum + weight, 0);
  let seen = 0;
  for (const { bucket, weight } of buckets) {
    seen += weight;
    if (seen >= wanted) return unit * GROWTH ** bucket;
  }
  return undefined;
}
