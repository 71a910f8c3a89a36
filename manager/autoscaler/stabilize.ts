import type { Recommendation } from '../../shared/gen/shoal/v1/autoscale.ts';

export type Stabilized = Readonly<{
  replicas: number;
  /** The earlier recommendation, if any, that kept the replica count from moving to the currently proposed count. */
  by: Recommendation | undefined;
}>;

/**
 * Applies HPA's stabilization. The count rises to the lowest recommendation in the scale-up window and falls to the
 * highest recommendation in the scale-down window. Both windows include the current proposal. A recommendation counts
 * while it is younger than the window.
 */
export function stabilize(
  replicas: number,
  proposal: number,
  recommendations: readonly Recommendation[],
  windows: Readonly<{ upMs: number; downMs: number }>,
  nowMs: number,
): Stabilized {
  let lowest: Recommendation = { atMs: nowMs, replicas: proposal };
  let highest = lowest;
  for (const recommendation of recommendations) {
    const ageMs = nowMs - recommendation.atMs;
    // On a tie, report the newer recommendation, because it applies for longer.
    if (ageMs < windows.upMs && recommendation.replicas < lowest.replicas) lowest = recommendation;
    if (ageMs < windows.downMs && isHigherOrNewer(recommendation, highest))
      highest = recommendation;
  }
  if (replicas < lowest.replicas)
    return { replicas: lowest.replicas, by: asHolder(lowest, proposal) };
  if (replicas > highest.replicas)
    return { replicas: highest.replicas, by: asHolder(highest, proposal) };
  if (proposal > replicas) return { replicas, by: lowest };
  if (proposal < replicas) return { replicas, by: highest };
  return { replicas, by: undefined };
}

function isHigherOrNewer(a: Recommendation, b: Recommendation): boolean {
  return a.replicas > b.replicas || (a.replicas === b.replicas && a.atMs > b.atMs);
}

function asHolder(found: Recommendation, proposal: number): Recommendation | undefined {
  return found.replicas === proposal ? undefined : found;
}
