// Removes the expired backups without taking a new one, on request or because the target is full.
import { backupTarget } from '../../../shared/backups/backup-target.ts';
import { expiryOf, type RetentionPolicy } from '../../../shared/backups/expiry.ts';
import { isFutureBackup, parseBackupName } from '../../../shared/backups/names.ts';
import type { BackupSchedule, Cluster } from '../../../shared/gen/shoal/v1/objects.ts';
import type { BackupStore, OpenBackupStore } from './backup-store.ts';
import { checkIdentity } from './identity.ts';
import type { NodeArchivesDeps } from './node-archives.ts';
import { removeExpired } from './retention.ts';
import { readSeries, readVolumeSeries, type StoredSeries } from './series.ts';
import { surveyVolumes } from './volume-survey.ts';
import { type StoreOutcome, watched } from './watched-store.ts';

export type PruneDeps = NodeArchivesDeps &
  Readonly<{
    openStore: OpenBackupStore;
    /** Removes the image lists and layers that no backup needs. `atMs` is the time of the newest backup. */
    pruneImages(
      run: Readonly<{ files: BackupStore; clusterId: string; atMs: number }>,
      signal: AbortSignal,
    ): Promise<void>;
  }>;

/**
 * Applies retention to the stored backups. The newest good backup of each series always stays. With `pendingMs`, a
 * group that has no backup since that time also loses the backups that its next one would expire by their number.
 */
export async function pruneBackups(
  deps: PruneDeps,
  { id, backupStatus }: Cluster,
  schedule: BackupSchedule,
  signal: AbortSignal,
  pendingMs?: number,
): Promise<StoreOutcome> {
  const { files, outcome } = watched(deps.openStore(backupTarget(schedule), schedule));
  if (schedule.keepCount === 0 && schedule.keepForMs === 0) return outcome;
  const state = await readSeries(files, id, signal);
  if (backupStatus?.targetSinceMs) checkIdentity(state, schedule, backupStatus);
  const groups = [[state]];
  const survey = schedule.volumes && (await surveyVolumes(deps, schedule.volumes, signal));
  for (const group of survey?.groups ?? []) {
    const series: StoredSeries[] = [];
    for (const { row } of group) series.push(await readVolumeSeries(files, id, row, signal));
    groups.push(series);
  }
  const { shrunk = [], verification, images } = backupStatus ?? {};
  const facts = {
    policy: schedule,
    shrunk,
    damaged: verification?.damaged,
    nowMs: deps.clock.now(),
    pendingMs,
  };
  await removeExpired(
    files,
    groups.flatMap((group) => expiredOf(group, facts)),
    signal,
  );
  const atMs = backupsOf(state, facts.nowMs).at(-1)?.atMs;
  // After a failure, an earlier list can have the only copy of an image.
  if (atMs !== undefined && !images?.failed)
    await deps.pruneImages({ files, clusterId: id, atMs }, signal);
  await files.finish?.(signal);
  return outcome;
}

type Facts = Readonly<{
  policy: RetentionPolicy;
  shrunk: readonly string[];
  damaged: readonly string[] | undefined;
  nowMs: number;
  pendingMs: number | undefined;
}>;

/** Counts from the last time at which the whole group was stored, so that its volumes keep backups with a common time. */
function expiredOf(
  group: readonly StoredSeries[],
  { policy, shrunk, damaged, nowMs, pendingMs }: Facts,
): string[] {
  const stored = group.map((series) => backupsOf(series, nowMs));
  const commonMs = stored[0]?.findLast(({ atMs }) =>
    stored.every((other) => other.some((one) => one.atMs === atMs)),
  )?.atMs;
  const isPending = pendingMs !== undefined && (commonMs ?? 0) < pendingMs;
  const limits =
    isPending && policy.keepCount > 1 ? { ...policy, keepCount: policy.keepCount - 1 } : policy;
  return group.flatMap((series, at) => {
    const last = stored[at]?.findLast(({ atMs }) => atMs === (commonMs ?? atMs));
    if (last === undefined) return [];
    const written = { ...last, isEmpty: shrunk.includes(last.name) };
    const { verdicts } = expiryOf(series, series.files, written, limits, damaged);
    return verdicts.flatMap(({ name, isKept }) => (isKept ? [] : name));
  });
}

/** Returns the backups of a series up to now, the oldest first. */
function backupsOf(series: StoredSeries, nowMs: number) {
  if ('error' in series) throw series.error;
  return series.files
    .flatMap(({ name, bytes }) => {
      const backup = parseBackupName(name);
      return backup && series.has(backup) && !isFutureBackup(backup, nowMs)
        ? { ...backup, bytes }
        : [];
    })
    .sort((a, b) => a.atMs - b.atMs);
}
