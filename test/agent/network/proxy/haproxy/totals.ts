import type { RouteSample } from '../../../../../shared/gen/shoal/v1/ingress.ts';

const sum = (counts: readonly number[]) => counts.reduce((total, count) => total + count, 0);

/** Adds up the counts of samples. */
export function totalsOf(samples: readonly RouteSample[]) {
  return {
    requests: sum(samples.map(({ requests }) => requests)),
    errors: sum(samples.map(({ errors }) => errors)),
    timed: sum(samples.flatMap(({ latencyCounts }) => latencyCounts)),
    rejected: sum(samples.map(({ rejected = 0 }) => rejected)),
    abandoned: sum(samples.flatMap(({ abandoned }) => abandoned?.waitCounts ?? [])),
  };
}
