/**
 * Computes the replica count for a single metric, as HPA v2 does. The ratio of load to target is computed over the
 * measured tasks and then again with assumed values for the others, so that missing data never makes a change larger.
 */

/** Proposed counts are capped at this value. */
const MAX_REPLICAS = 2 ** 31 - 1;

/** Tolerance for floating-point errors, which are about 1e-15. No meaningful setting is as fine as this. */
const ROUNDING = 1e-9;

export type Tolerance = Readonly<{ up: number; down: number }>;

export type Proposal = Readonly<{
  /** Ratio of load to target, including the assumed values for unmeasured tasks. */
  ratio: number;
  replicas: number;
}>;

/** The tasks for one metric and window, grouped the way HPA groups pods. */
export type Sampled = Readonly<{
  /** Mean load of the counted tasks. */
  mean: number;
  counted: number;
  /** Tasks that are past their warm-up but have no sample. */
  missing: number;
  /** Tasks that are starting, unplaced or still warming up. */
  notReady: number;
}>;

export type TaskTargets = Readonly<{
  target: number;
  /** The load assumed for an unmeasured task when scaling down. */
  missingLoad: number;
}>;

export function ceil(value: number): number {
  // Clamp to 0, because the ceiling of a small negative number is -0.
  return Math.max(0, Math.min(Math.ceil(value - ROUNDING), MAX_REPLICAS));
}

export function floor(value: number): number {
  return Math.floor(value + ROUNDING);
}

export function toleranceOf(
  rules: Readonly<{ toleranceUp: number; toleranceDown: number }>,
): Tolerance {
  return { up: rules.toleranceUp, down: rules.toleranceDown };
}

export function withinTolerance(ratio: number, tolerance: Tolerance): boolean {
  return ratio >= 1 - tolerance.down - ROUNDING && ratio <= 1 + tolerance.up + ROUNDING;
}

/**
 * Proposes a count from a per-task mean (HPA's resource and pods metrics). A task without samples counts as loaded when
 * scaling down and as idle when scaling up. A task that is not ready counts as idle when scaling up. The count is kept
 * if these assumptions reverse the direction or bring the ratio within the tolerance.
 *
 * @param sampled must have at least one counted task.
 */
export function proposeByTasks(
  sampled: Sampled,
  { target, missingLoad }: TaskTargets,
  replicas: number,
  tolerance: Tolerance,
): Proposal {
  const { mean, counted, missing, notReady } = sampled;
  const seen = mean / target;
  const idle = seen > 1 ? missing + notReady : 0;
  const loaded = seen < 1 ? missing : 0;
  const all = counted + idle + loaded;
  const ratio = (mean * counted + missingLoad * loaded) / all / target;
  const keep = { ratio, replicas };
  if (withinTolerance(ratio, tolerance)) return keep;
  if ((seen < 1 && ratio > 1) || (seen > 1 && ratio < 1)) return keep;
  const wanted = ceil(ratio * all);
  const against = ratio < 1 ? wanted > replicas : wanted < replicas;
  // The proposed count can scale in the opposite direction to the load ratio. Like HPA, reject such a count only if a
  // load was assumed for some tasks.
  if (against && idle + loaded > 0) return keep;
  return { ratio, replicas: wanted };
}

/** Proposes a count from an external total and a per-replica target (HPA's external metrics with AverageValue). */
export function proposeByTotal(
  total: number,
  perReplica: number,
  replicas: number,
  tolerance: Tolerance,
): Proposal {
  const ratio = replicas === 0 ? (total > 0 ? Infinity : 1) : total / (perReplica * replicas);
  if (withinTolerance(ratio, tolerance)) return { ratio, replicas };
  return { ratio, replicas: ceil(total / perReplica) };
}
