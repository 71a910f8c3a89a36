import type { AdjustTime } from '../../../../shared/clock-steps.ts';
import type { BuildHistoryRecord, Descriptor } from '../../../../shared/gen/buildkit/control.ts';
import { msOf } from './filters.ts';

const MAX_BUILDS = 100;
const MAX_AGE_MS = 30 * 24 * 3_600_000;

/**
 * Returns the records that exceed the retention limits. The oldest records are evicted first. Pinned records never
 * expire by age and are evicted last.
 */
export function expiredRecords(
  records: readonly BuildHistoryRecord[],
  nowMs: number,
  adjust: AdjustTime,
  maxBytes: number,
): readonly BuildHistoryRecord[] {
  const completedMs = ({ completedAt }: BuildHistoryRecord) => adjust(msOf(completedAt));
  const ordered = records.toSorted(
    (a, b) => Number(b.pinned) - Number(a.pinned) || completedMs(b) - completedMs(a),
  );
  let bytes = 0;
  return ordered.filter((record, i) => {
    bytes += blobsOf(record).reduce((sum, { size }) => sum + size, 0);
    const isOld = !record.pinned && nowMs - completedMs(record) > MAX_AGE_MS;
    return isOld || i >= MAX_BUILDS || bytes > maxBytes;
  });
}

/** Returns the descriptors of the blobs that are stored with a record. */
export function blobsOf(record: BuildHistoryRecord): readonly Descriptor[] {
  const results = [record.result, ...Object.values(record.results)];
  const attestations = results.flatMap((result) => result?.attestations ?? []);
  return [record.logs, record.trace, record.externalError, ...attestations].filter(
    (blob) => blob !== undefined,
  );
}
