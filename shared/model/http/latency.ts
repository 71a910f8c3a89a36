const BUCKETS = 48;
const GROWTH = 1.25;

/**
 * The inclusive upper bound of each bucket of `RouteSample.latencyCounts`, in milliseconds. The last bucket also counts
 * all slower responses. Nodes of different versions exchange the counts, so the bounds must never change.
 */
export const LATENCY_BOUNDS_MS: readonly number[] = Array.from({ length: BUCKETS }, (_, index) =>
  Math.max(index + 1, Math.round(2 * GROWTH ** index) - 1),
);

/** The length of `AbandonedRequests.clientCounts`. Nodes of different versions exchange the counts, so it must never change. */
export const CLIENT_GROUPS = 16;
