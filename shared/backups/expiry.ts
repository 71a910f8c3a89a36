import type { BackupSchedule } from '../gen/shoal/v1/objects.ts';
import { nextTime, parseCron } from '../model/jobs/cron.ts';
import { type NamedBackup, parseBackupName, type StoredFile } from './names.ts';
import type { Series } from './series.ts';
import { isMuchSmaller } from './shrinkage.ts';

export type RetentionPolicy = Pick<
  BackupSchedule,
  'keepCount' | 'keepForMs' | 'schedule' | 'timeZone' | 'accepted'
>;

/** The backup that was stored last. `isEmpty` is set for a volume without files. */
export type Written = StoredFile & Readonly<{ isEmpty: boolean }>;

/** Why retention keeps or removes a backup. */
export const RETENTION_REASONS = {
  newest: 'newest',
  unlimited: 'the schedule has no limit',
  recent: 'within the limits',
  future: 'dated after the newest backup',
  small: 'suspiciously small, so it is not counted',
  damaged: 'damaged, so it is not counted',
  'given-up': 'has the data of a replacement that was given up, so it is not counted',
  protected: 'the newest backup is suspiciously small',
  'left-behind': 'has data that a failover left behind',
  'last-of-copy': 'the last backup of a copy that was given up',
  count: 'exceeds --keep',
  age: 'exceeds --keep-days',
} as const;

export type Verdict = Readonly<{
  name: string;
  isKept: boolean;
  reason: keyof typeof RETENTION_REASONS;
}>;

/** `verdicts` has the oldest backup first. `hasShrunk` is set if the written backup is suspiciously small. */
export type Expiry = Readonly<{ verdicts: Verdict[]; hasShrunk: boolean }>;

type Backup = NamedBackup & StoredFile;

/** The backups of an empty volume differ by less than this, and one file adds more. */
const EMPTY_VARIANCE_BYTES = 16;

/**
 * Decides for each backup of a series whether it is kept. `files` can have any order, duplicates and unrelated files.
 *
 * - The written backup is always kept. Later ones are kept and not counted, so a future date displaces nothing.
 * - A suspiciously small backup does not count against the others, and none of those expires while it is the newest.
 *   Small backups still expire, which bounds their number.
 * - A backup in `damaged` does not count against the others either, and expires like a small one. So does a backup of a
 *   replacement that was given up.
 * - The last good backup of a copy that had data of its own never expires.
 * - Data that a failover left behind gets no new backups, so its backups are kept and not counted.
 */
export function expiryOf(
  series: Series,
  files: readonly StoredFile[],
  written: Written,
  policy: RetentionPolicy,
  damaged: readonly string[] = [],
): Expiry {
  const latestMs = parseBackupName(written.name)?.atMs ?? 0;
  const all = [...new Map([...files, written].map((file) => [file.name, file])).values()]
    .flatMap(({ name, bytes }) => {
      const backup = parseBackupName(name);
      return backup && series.has(backup) ? [{ ...backup, bytes }] : [];
    })
    .sort((a, b) => a.atMs - b.atMs);
  const past = all.filter(({ atMs }) => atMs <= latestMs);
  const acceptedTimes = policy.accepted
    .flatMap((name) => parseBackupName(name) ?? [])
    .filter((one) => series.has(one) && one.atMs <= latestMs)
    .map(({ atMs }) => atMs);
  const comparable = past.filter((one) => !series.isGivenUp(one));
  const small = suspiciouslySmall(comparable, written, Math.max(...acceptedTimes));
  const hasShrunk = small.has(written.name);
  const flawOf = (one: Backup) => {
    if (damaged.includes(one.name)) return 'damaged';
    if (series.isGivenUp(one)) return 'given-up';
    return small.has(one.name) ? 'small' : undefined;
  };
  const current = past.filter((one) => !series.isLeftBehind(one));
  const beyondOfAll = beyondLimits(current, policy);
  const beyondOfGood = beyondLimits(
    current.filter((one) => !flawOf(one)),
    policy,
  );
  const intact = past.filter(({ name }) => !damaged.includes(name));
  const lastOfCopies = new Set(series.lastOfCopies(intact).map(({ name }) => name));
  const hasLimits = policy.keepCount > 0 || policy.keepForMs > 0;
  const verdictOf = (backup: Backup): Verdict => {
    const { name } = backup;
    const kept = (reason: Verdict['reason']) => ({ name, isKept: true, reason });
    if (backup.atMs > latestMs) return kept('future');
    if (series.isLeftBehind(backup)) return kept('left-behind');
    const flaw = flawOf(backup);
    const limit = (flaw ? beyondOfAll : beyondOfGood).get(name);
    if (limit === undefined || name === written.name)
      return kept(flaw ?? (name === written.name ? 'newest' : hasLimits ? 'recent' : 'unlimited'));
    if (lastOfCopies.has(name)) return kept('last-of-copy');
    return hasShrunk && !flaw ? kept('protected') : { name, isKept: false, reason: limit };
  };
  return { verdicts: all.map(verdictOf), hasShrunk };
}

/** The accepted backup at `acceptedMs` starts a new comparison. `backups` has the oldest first. */
function suspiciouslySmall(
  backups: readonly Backup[],
  written: Written,
  acceptedMs: number,
): Set<string> {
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

/**
 * Returns the limit that each expired backup exceeds, by name. The age of a backup is the sum of the gaps up to the newest
 * one, which is the last of `backups`.
 */
function beyondLimits(
  backups: readonly Backup[],
  policy: RetentionPolicy,
): Map<string, 'count' | 'age'> {
  const { keepCount, keepForMs } = policy;
  const newestFirst = backups.toReversed();
  const limits = new Map<string, 'count' | 'age'>();
  let ageMs = 0;
  for (const [place, { name, atMs }] of newestFirst.entries()) {
    const newer = newestFirst[place - 1];
    if (newer === undefined) continue;
    if (keepCount > 0 && place >= keepCount) limits.set(name, 'count');
    else if (keepForMs > 0) {
      ageMs += countedGapMs(atMs, newer.atMs, policy);
      if (ageMs >= keepForMs) limits.set(name, 'age');
    }
  }
  return limits;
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
