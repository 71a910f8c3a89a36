import { parseLabelDuration } from '../../docker/duration.ts';
import { PARTITION_LABEL } from '../../labels/names.ts';

/**
 * The policy for a partitioned node:
 * - `keep`: the node keeps the tasks running, and the managers replace them as soon as the node is marked down.
 * - `stop-after`: the node stops the tasks after `afterMs`. The managers wait until that time has certainly passed, so
 *   that no slot runs twice.
 * - `replace-after`: the node keeps the tasks running, and the managers replace them after `afterMs`.
 */
export type PartitionPolicy =
  | Readonly<{ kind: 'keep' }>
  | Readonly<{ kind: 'stop-after' | 'replace-after'; afterMs: number }>;

const MIN_MS = 10_000;
const MAX_MS = 24 * 3_600_000;
const KEEP: PartitionPolicy = { kind: 'keep' };

type Labels = Readonly<Record<string, string>>;

export function partitionError(labels: Labels): string | undefined {
  const text = labels[PARTITION_LABEL];
  if (text === undefined || read(text) !== undefined) return undefined;
  return `${PARTITION_LABEL} ${JSON.stringify(text)} is not valid: use keep, "stop-after 2m" or "replace-after 2m", with a duration from 10s to 24h`;
}

/** Returns the partition policy of a service. Invalid labels are rejected when the service is created or updated. */
export function partitionPolicyOf(labels: Labels): PartitionPolicy {
  return read(labels[PARTITION_LABEL] ?? '') ?? KEEP;
}

function read(text: string): PartitionPolicy | undefined {
  const [word = '', time = '', ...more] = text.trim().split(/\s+/);
  if (word === 'keep' && time === '') return KEEP;
  if ((word !== 'stop-after' && word !== 'replace-after') || more.length > 0) return undefined;
  const afterMs = parseLabelDuration(time);
  return afterMs !== undefined && afterMs >= MIN_MS && afterMs <= MAX_MS
    ? { kind: word, afterMs }
    : undefined;
}
