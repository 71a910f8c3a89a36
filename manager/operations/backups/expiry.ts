import { backupName, type StoredFile, timeOf } from '../../../shared/backups/names.ts';
import { isMuchSmaller } from '../../../shared/backups/shrinkage.ts';
import type { BackupSchedule } from '../../../shared/gen/shoal/v1/objects.ts';
import { nextTime, parseCron } from '../../../shared/model/jobs/cron.ts';

export type RetentionPolicy = Pick<
  BackupSchedule,
  'keepCount' | 'keepForMs' | 'schedule' | 'timeZone' | 'accepted'
>;

/** The backup that was just stored. `isEmpty` is set for a volume without files. */
export type Written = Readonly<{
  series: string;
  atMs: number;
  bytes: number | undefined;
  isEmpty: boolean;
}>;

/** `expired` has the oldest backup first. `hasShrunk` is set if the written backup is suspiciously small. */
export type Expiry = Readonly<{ expired: string[]; hasShrunk: boolean }>;

type Backup = StoredFile & Readonly<{ atMs: number }>;

/** The backups of an empty volume differ by less than this, and one file adds more. */
const EMPTY_VARIANCE_BYTES = 16;

/**
 * Selects the backups of a series that exceed the limits. `files` can have any order, duplicates and unrelated files.
 *
 * - The written backup is always kept. Later ones are kept and not counted, so a future date displaces nothing.
 * - A suspiciously small backup does not count against the others, and none of those expires while it is the newest.
 *   Small backups still expire, which bounds their number.
 * - A backup in `damaged` does not count against the others either, and expires like a small one.
 */
export function expiryOf(
  files: readonly StoredFile[],
  written: Written,
  policy: RetentionPolicy,
  damaged: readonly string[] = [],
): Expiry {
  const { series, atMs: latestMs } = written;
  const name = backupName(series, latestMs);
  const backups = [
    ...new Map(
      [...files, { name, bytes: written.bytes }].map((file) => [file.name, file]),
    ).values(),
  ]
    .flatMap((file) => {
      const atMs = timeOf(file.name, series);
      return atMs === undefined || atMs > latestMs ? [] : [{ ...file, atMs }];
    })
    .sort((a, b) => a.atMs - b.atMs);
  const small = suspiciouslySmall(backups, written, policy.accepted);
  const hasShrunk = small.has(name);
  const uncounted = new Set([...small, ...damaged]);
  const others = backups.filter((backup) => !uncounted.has(backup.name));
  const expired = [
    ...beyondLimits(backups, policy).filter((one) => uncounted.has(one)),
    ...(hasShrunk ? [] : beyondLimits(others, policy)),
  ];
  return { expired: expired.sort(), hasShrunk };
}

/** An accepted backup starts a new comparison. `backups` has the oldest first. */
function suspiciouslySmall(
  backups: readonly Backup[],
  written: Written,
  accepted: readonly string[],
): Set<string> {
  const acceptedMs = Math.max(
    ...accepted
      .flatMap((name) => timeOf(name, written.series) ?? [])
      .filter((atMs) => atMs <= written.atMs),
  );
  const emptyBytes =
    written.isEmpty && written.bytes !== undefined ? written.bytes + EMPTY_VARIANCE_BYTES : -1;
  const small = new Set<string>();
  let largest = 0;
  for (const { name, bytes, atMs } of backups) {
    if (bytes === undefined || atMs < acceptedMs) continue;
    if (isMuchSmaller(bytes, largest) || (bytes <= emptyBytes && largest > emptyBytes))
      small.add(name);
    largest = Math.max(largest, bytes);
  }
  return small;
}

/** The age of a backup is the sum of the gaps up to the newest one, which is the last of `backups`. */
function beyondLimits(backups: readonly Backup[], policy: RetentionPolicy): string[] {
  const { keepCount, keepForMs } = policy;
  const newestFirst = backups.toReversed();
  let ageMs = 0;
  const first = newestFirst.findIndex(({ atMs }, place) => {
    const newer = newestFirst[place - 1];
    if (newer === undefined) return false;
    if (keepCount > 0 && place >= keepCount) return true;
    if (keepForMs === 0) return false;
    ageMs += countedGapMs(atMs, newer.atMs, policy);
    return ageMs >= keepForMs;
  });
  return first === -1 ? [] : newestFirst.slice(first).map(({ name }) => name);
}

/**
 * A long gap is an outage or a jump of the clock, and must not expire the whole history. It counts as two scheduled
 * times, and as half of the retention period at most.
 */
function countedGapMs(
  fromMs: number,
  toMs: number,
  { schedule, timeZone, keepForMs }: RetentionPolicy,
): number {
  const cron = parseCron(schedule);
  const after = (atMs: number) => (cron && nextTime({ cron, timezone: timeZone }, atMs)) ?? toMs;
  return Math.min(toMs - fromMs, after(after(fromMs)) - fromMs, keepForMs / 2);
}
