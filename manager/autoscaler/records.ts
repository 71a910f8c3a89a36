import type { ScaleRecord } from '../../shared/gen/shoal/v1/autoscale.ts';
import type { ScaleReason } from './reasons.ts';

/** Maximum length of a decision's stored inputs. Longer inputs are omitted. */
const MAX_INPUT_LENGTH = 8 * 1024;
/** Maximum lengths of a record's message and of a metric's error message. */
const MAX_MESSAGE_LENGTH = 1_000;
const MAX_ERROR_LENGTH = 200;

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
export function truncateRecord(record: ScaleRecord): ScaleRecord {
  return {
    ...record,
    inputJson: record.inputJson.length > MAX_INPUT_LENGTH ? '' : record.inputJson,
    message: truncate(record.message, MAX_MESSAGE_LENGTH),
    metrics: record.metrics.map((metric) =>
      metric.error.length > MAX_ERROR_LENGTH
        ? { ...metric, error: truncate(metric.error, MAX_ERROR_LENGTH) }
        : metric,
    ),
  };
}

function truncate(text: string, maxLength: number): string {
  return text.length <= maxLength ? text : `${text.slice(0, maxLength - 1)}…`;
}
