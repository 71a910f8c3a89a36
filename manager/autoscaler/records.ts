import type { ScaleRecord } from '../../shared/gen/shoal/v1/autoscale.ts';
import type { ScaleReason } from './reasons.ts';

/** Maximum length of a decision's stored inputs. Longer inputs are omitted. */
const MOST_INPUT = 8 * 1024;
/** Maximum lengths of a record's message and of a metric's error message. */
const MOST_MESSAGE = 1_000;
const MOST_ERROR = 200;

/** Returns the record of a decision that keeps the count without consulting any metric. */
export function plainRecord(
  replicas: number,
  reason: ScaleReason,
  message: string,
  atMs: number,
): ScaleRecord {
  return {
    atMs,
    from: replicas,
    to: replicas,
    reason,
    message,
    metrics: [],
    proposed: replicas,
    stabilized: replicas,
    limited: replicas,
    held: false,
    inputJson: '',
  };
}

/** Truncates a record for storage. Errors from sixteen failing sources could otherwise exceed the object size limit. */
export function inShort(record: ScaleRecord): ScaleRecord {
  return {
    ...record,
    inputJson: record.inputJson.length > MOST_INPUT ? '' : record.inputJson,
    message: cut(record.message, MOST_MESSAGE),
    metrics: record.metrics.map((metric) =>
      metric.error.length > MOST_ERROR
        ? { ...metric, error: cut(metric.error, MOST_ERROR) }
        : metric,
    ),
  };
}

function cut(text: string, most: number): string {
  return text.length <= most ? text : `${text.slice(0, most - 1)}…`;
}
