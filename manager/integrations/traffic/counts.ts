import type { RouteSample } from '../../../shared/gen/shoal/v1/ingress.ts';
import { CLIENT_GROUPS, LATENCY_BOUNDS_MS } from '../../../shared/model/http/latency.ts';

/** Sums over a period. The values can be fractions, because a sample is split between the seconds that it covers. */
export type Counts = {
  /** Requests that have begun, including those that wait in a proxy or that its queue has rejected. */
  arrived: number;
  requests: number;
  /** Requests with a 5xx status or a broken response. */
  errors: number;
  /** The integral of the number of requests in progress over time. */
  busyMs: number;
  /** Number of responses whose latency was measured. A busy proxy measures only some of them. */
  timed: number;
  /** Estimated number of all responses in each bucket of `LATENCY_BOUNDS_MS`. */
  latency: Float64Array;
  /** Estimated number of responses that are static files, such as images and scripts. */
  staticFiles: number;
  /** Responses with which a task reported overload. Those with status 503 are also among `errors`. */
  rejected: number;
  /** Requests that a proxy's queue has rejected. They are also among `requests` and `errors`. */
  shed: number;
  /** The time in which the tasks worked at their capacity, summed over the proxies and routes. */
  saturatedMs: number;
  /** The time in which requests waited in a queue, summed over the proxies and routes. */
  queuedMs: number;
  /** Requests whose client left before the response began. They are not among `requests`. Absent if there were none. */
  abandoned?: Abandoned;
};

type Abandoned = Readonly<{
  /** By the time that the client waited, in the buckets of `LATENCY_BOUNDS_MS`. */
  latency: Float64Array;
  /** By a hash of the client's address. */
  clients: Float64Array;
}>;

export function emptyCounts(): Counts {
  const latency = new Float64Array(LATENCY_BOUNDS_MS.length);
  return {
    arrived: 0,
    requests: 0,
    errors: 0,
    busyMs: 0,
    timed: 0,
    latency,
    staticFiles: 0,
    rejected: 0,
    shed: 0,
    saturatedMs: 0,
    queuedMs: 0,
  };
}

/** Adds `factor` times `added` to `sum`, and returns `sum`. */
export function addCounts(sum: Counts, added: Readonly<Counts>, factor = 1): Counts {
  sum.arrived += added.arrived * factor;
  sum.requests += added.requests * factor;
  sum.errors += added.errors * factor;
  sum.busyMs += added.busyMs * factor;
  sum.timed += added.timed * factor;
  sum.staticFiles += added.staticFiles * factor;
  sum.rejected += added.rejected * factor;
  sum.shed += added.shed * factor;
  sum.saturatedMs += added.saturatedMs * factor;
  sum.queuedMs += added.queuedMs * factor;
  addBuckets(sum.latency, added.latency, factor);
  if (added.abandoned !== undefined) {
    sum.abandoned ??= emptyAbandoned();
    addBuckets(sum.abandoned.latency, added.abandoned.latency, factor);
    addBuckets(sum.abandoned.clients, added.abandoned.clients, factor);
  }
  return sum;
}

function addBuckets(sum: Float64Array, added: Float64Array, factor: number): void {
  for (let bucket = 0; bucket < sum.length; bucket++) {
    const count = added[bucket] as number;
    if (count !== 0) sum[bucket] = (sum[bucket] as number) + count * factor;
  }
}

function emptyAbandoned(): Abandoned {
  return {
    latency: new Float64Array(LATENCY_BOUNDS_MS.length),
    clients: new Float64Array(CLIENT_GROUPS),
  };
}

/** A cluster is `distance` times as slow as the limit, and at most the fraction `strays` is quicker by more than the factor `width`. */
const CLUSTER = { distance: 2, width: 1.4, strays: 1 / 8 } as const;

/** More requests than this cannot be in progress in one proxy. */
const MAX_CONCURRENT = 10_000_000;

/** Returns the counts of a sample, or undefined if its values are impossible. */
export function countsOf(sample: RouteSample, windowMs: number): Counts | undefined {
  const { requests, errors, concurrent, latencyCounts, rejected = 0, queue } = sample;
  // The comparison also rejects NaN. The other fields are unsigned integers on the wire.
  if (!(concurrent >= 0 && concurrent <= MAX_CONCURRENT)) return undefined;
  if (Math.max(errors, rejected) > requests) return undefined;
  if ((queue?.waiting ?? 0) > MAX_CONCURRENT) return undefined;
  if (latencyCounts.length > LATENCY_BOUNDS_MS.length) return undefined;
  const timed = latencyCounts.reduce((sum, count) => sum + count, 0);
  const shed = Math.min(queue?.rejected ?? 0, errors);
  // Without this weight, a busy proxy that measures a part of its responses would count as little as an idle one.
  const weight = timed > 0 ? Math.max(1, (requests - shed) / timed) : 0;
  const latency = new Float64Array(LATENCY_BOUNDS_MS.length);
  for (const [bucket, count] of latencyCounts.entries()) latency[bucket] = count * weight;
  const counts = {
    arrived: sample.arrived ?? 0,
    requests,
    errors,
    busyMs: concurrent * windowMs,
    timed,
    latency,
    staticFiles: Math.min(sample.staticFiles ?? 0, timed) * weight,
    rejected,
    shed,
    saturatedMs: queue?.isSaturated ? windowMs : 0,
    queuedMs: queue?.waiting ? windowMs : 0,
  };
  if (sample.abandoned === undefined) return counts;
  const abandoned = emptyAbandoned();
  abandoned.latency.set(sample.abandoned.waitCounts.slice(0, LATENCY_BOUNDS_MS.length));
  abandoned.clients.set(sample.abandoned.clientCounts.slice(0, CLIENT_GROUPS));
  return { ...counts, abandoned };
}

/** Returns the number of requests that were abandoned after more than `afterMs`, or all of them by default. */
export function abandonedOf({ abandoned }: Pick<Counts, 'abandoned'>, afterMs = 0): number {
  return abandoned ? Math.max(0, responsesOf(abandoned) - responsesWithin(abandoned, afterMs)) : 0;
}

/**
 * Returns the histogram with the requests that were abandoned after `afterMs`, and their number. The time that a client
 * has waited is a lower bound of the latency. A bucket counts only if it lies entirely above `afterMs`.
 */
export function withAbandoned(
  counts: Counts,
  afterMs: number,
): Readonly<{ latency: Float64Array; abandoned: number }> {
  const waits = counts.abandoned?.latency;
  if (waits === undefined) return { latency: counts.latency, abandoned: 0 };
  const latency = counts.latency.slice();
  let abandoned = 0;
  for (let bucket = waits.length - 1; (LATENCY_BOUNDS_MS[bucket - 1] ?? -1) >= afterMs; bucket--) {
    abandoned += waits[bucket] ?? 0;
    latency[bucket] = (latency[bucket] ?? 0) + (waits[bucket] ?? 0);
  }
  return { latency, abandoned };
}

/**
 * Returns the fraction of the abandoned requests that came from the client that abandoned the most. Clients can share a
 * group, so the result is an upper bound.
 */
export function largestClientShare({ abandoned }: Pick<Counts, 'abandoned'>): number {
  const total = abandoned?.clients.reduce((sum, count) => sum + count, 0);
  return abandoned && total ? Math.max(...abandoned.clients) / total : 0;
}

/** Reports whether one client has abandoned most of the abandoned requests. */
export function isOneClient(counts: Pick<Counts, 'abandoned'>): boolean {
  return largestClientShare(counts) >= 0.7;
}

/** A client that leaves within this time has left early, which says nothing about the service. */
export const EARLY_LEAVE_MS = 1_000;

/** Returns how many of `count` abandoned requests are certain not to be from the client that abandoned the most. */
export function withoutLargestClient(counts: Pick<Counts, 'abandoned'>, count: number): number {
  return Math.max(0, Math.round(count - largestClientShare(counts) * abandonedOf(counts)));
}

/** Returns the number of responses in the histogram. */
export function responsesOf({ latency }: Pick<Counts, 'latency'>): number {
  let sum = 0;
  for (let bucket = 0; bucket < latency.length; bucket++) sum += latency[bucket] as number;
  return sum;
}

/**
 * Returns the latency below which the fraction `quantile` of the responses lie, or undefined if none was measured. It
 * interpolates linearly within a bucket.
 */
export function latencyQuantileMs(
  counts: Pick<Counts, 'latency'>,
  quantile: number,
): number | undefined {
  let remaining = responsesOf(counts) * quantile;
  let lastMs: number | undefined;
  for (let bucket = 0; bucket < LATENCY_BOUNDS_MS.length; bucket++) {
    const count = counts.latency[bucket] ?? 0;
    if (count <= 0) continue;
    const upperMs = LATENCY_BOUNDS_MS[bucket] ?? 0;
    const lowerMs = LATENCY_BOUNDS_MS[bucket - 1] ?? 0;
    if (remaining <= count) return lowerMs + ((upperMs - lowerMs) * remaining) / count;
    remaining -= count;
    lastMs = upperMs;
  }
  return lastMs;
}

/** Returns the sum of all responses' latencies. Each response counts with the middle of its bucket. */
export function totalLatencyMs(counts: Pick<Counts, 'latency'>): number {
  let [sumMs, lowerMs] = [0, 0];
  for (let bucket = 0; bucket < LATENCY_BOUNDS_MS.length; bucket++) {
    const upperMs = LATENCY_BOUNDS_MS[bucket] ?? 0;
    sumMs += ((counts.latency[bucket] ?? 0) * (lowerMs + upperMs)) / 2;
    lowerMs = upperMs;
  }
  return sumMs;
}

/** Returns the number of responses that took at most `limitMs`. It interpolates linearly within a bucket. */
export function responsesWithin(counts: Pick<Counts, 'latency'>, limitMs: number): number {
  let [sum, lowerMs] = [0, 0];
  for (let bucket = 0; bucket < LATENCY_BOUNDS_MS.length && lowerMs < limitMs; bucket++) {
    const upperMs = LATENCY_BOUNDS_MS[bucket] ?? 0;
    sum += (counts.latency[bucket] ?? 0) * Math.min(1, (limitMs - lowerMs) / (upperMs - lowerMs));
    lowerMs = upperMs;
  }
  return sum;
}

/**
 * Returns the total latency of the other responses, if those above `limitMs` are a minority of the pages and form a
 * separate cluster, as long polls with a fixed timeout do. Requests that wait for each other would also have every latency
 * between the limit and the cluster. `waits` is the histogram of `counts` with its abandoned requests.
 */
export function besideClusterMs(
  { staticFiles, queuedMs }: Counts,
  waits: Pick<Counts, 'latency'>,
  limitMs: number,
): number | undefined {
  const [all, within] = [responsesOf(waits), responsesWithin(waits, limitMs)];
  if (queuedMs > 0 || all - within >= within - staticFiles) return undefined;
  const clusterMs = latencyQuantileMs(waits, (1 + within / all) / 2) ?? 0;
  const edgeMs = clusterMs / CLUSTER.width;
  const strays = responsesWithin(waits, edgeMs) - within;
  if (clusterMs < CLUSTER.distance * limitMs || strays >= CLUSTER.strays * (all - within))
    return undefined;
  const isBelow = (bucket: number) => (LATENCY_BOUNDS_MS[bucket - 1] ?? 0) < edgeMs;
  return totalLatencyMs({ latency: waits.latency.map((count, at) => (isBelow(at) ? count : 0)) });
}
