/**
 * Machine-readable codes for the `reason` of a decision record. See messages.ts for the human-readable text. Never
 * change the meaning of a code. Add a new one instead.
 */
export const SCALE_REASONS = [
  /** The service's autoscaling mode is `off`. */
  'off',
  /** An operator scaled the service to zero although its minimum is higher, which suspends autoscaling. */
  'disabled-at-zero',
  /** An operator recently changed the count manually. */
  'scaled-by-hand',
  'above-max',
  'below-min',
  /** Scaled up from zero because a connection is waiting. */
  'woken',
  /** Scaled up from zero because a metric exceeds its activation threshold. */
  'activated',
  /** The service is at zero replicas and has no load. */
  'idle',
  /** Scaled to zero because there was no load for the cooldown period. */
  'to-zero',
  /** One task is kept until the cooldown ends. */
  'cooling-down',
  'above-target',
  'below-target',
  /** Scaled up because the load in the fast window (the last few seconds) exceeded its threshold. */
  'fast-window',
  /** Not scaled down, because the load in the fast window recently exceeded its threshold. */
  'fast-window-holds',
  /** Scaled up, or kept above what the metrics call for, because more load is expected. */
  'forecast',
  /** Not scaled down, because the count changed less than a minute ago. */
  'settling',
  'within-tolerance',
  /** The load is outside the tolerance, but no other count would be closer to the target. */
  'as-needed',
  /**
   * The measured load is outside the tolerance. With unmeasured and unready tasks counted, the load is within the
   * tolerance or calls for scaling in the opposite direction.
   */
  'not-ready',
  'stabilized-up',
  'stabilized-down',
  /** The rate policies do not allow a change yet. */
  'rate-limited',
  'at-max',
  'at-min',
  /** A metric is failing and its fallback count applies. */
  'fallback',
  /** No metric could be read, or a failing metric blocks scaling down. */
  'metric-failed',
  /** There are no samples for the tasks. */
  'no-samples',
  /** Not scaled down during a rolling update. */
  'updating',
  /** Not scaled up while tasks are waiting for capacity. */
  'unplaced',
  /** Not scaled up, or by fewer tasks, because no node has room for them. */
  'no-room',
  /** Replicas were added, and their effect is being measured. */
  'evaluating',
  /** A target is missed, but more replicas do not help. */
  'bottleneck',
  /** Some tasks are overloaded while others get no work. */
  'unbalanced',
  /** The CPUs of the tasks' nodes are saturated, and no other node has idle CPU. */
  'no-cpu',
  /** Scaled up by one task, because a node with idle CPU has become available. */
  'idle-cpu',
] as const;

export type ScaleReason = (typeof SCALE_REASONS)[number];
