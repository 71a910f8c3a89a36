import type { AutoscaleMetric } from '../../shared/gen/shoal/v1/autoscale.ts';
import type { MetricInput } from './types.ts';

/** A metric that is read from an external source rather than measured by agents. */
export type ExternalMetric = Readonly<{
  /** A unique key of the form `SERVICE_ID/METRIC`. */
  key: string;
  metric: AutoscaleMetric;
}>;

/** The latest reading, which is a value or an error. */
export type ExternalReading = Extract<MetricInput, { kind: 'value' | 'error' }>;

/**
 * Polls external metrics in the background, so that callers never wait for a source. It exists while this manager is
 * the leader.
 */
export interface ExternalReader {
  /**
   * Sets the metrics to poll, each every two seconds. If a key's metric changes, its earlier readings are discarded.
   * The call is cheap if nothing changed.
   */
  follow(wanted: readonly ExternalMetric[]): void;
  /**
   * Returns the latest reading, or undefined if the metric is not followed or has not been read yet. For a queue, both
   * windows hold the last value. For a gauge (Prometheus or HTTP), the stable window holds a mean. If the last read
   * failed or is stale, the result is an error with the number of consecutive failures.
   */
  latest(key: string): ExternalReading | undefined;
  /**
   * Reads a followed metric without waiting for the polling interval or the backoff, and then returns `latest`. The
   * result reflects a read that began after the call.
   */
  refresh(key: string): Promise<ExternalReading | undefined>;
  /** Stops polling and aborts reads in progress. */
  close(): Promise<void>;
}
