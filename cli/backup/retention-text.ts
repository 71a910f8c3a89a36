import { expiryOf, RETENTION_REASONS } from '../../shared/backups/expiry.ts';
import { isFutureBackup, parseBackupName, type StoredFile } from '../../shared/backups/names.ts';
import { clusterSeries, localSeries } from '../../shared/backups/series.ts';
import type { BackupJson } from '../../shared/docker/api/backup.ts';
import type { VolumeRowJson } from '../../shared/docker/api/volume-overview.ts';

export type Retention = Readonly<{ Kept: boolean; Reason: string }>;

/**
 * Returns why the schedule keeps or removes each backup, by name. It applies the leader's rules to the newest backup of
 * each series. `volumes` are the rows of `readCoverage`.
 */
export function retentionOf(
  files: readonly StoredFile[],
  schedule: BackupJson,
  volumes: readonly VolumeRowJson[],
  nowMs: number,
): Map<string, Retention> {
  const { Name: lastName, Shrunk = [], Verification } = schedule.Status;
  const policy = {
    keepCount: schedule.KeepCount,
    keepForMs: schedule.KeepForMs,
    schedule: schedule.Schedule,
    timeZone: schedule.TimeZone,
    accepted: [...(schedule.Accepted ?? [])],
  };
  const all = files
    .flatMap(({ name, bytes }) => {
      const backup = parseBackupName(name);
      return backup ? [{ ...backup, bytes }] : [];
    })
    .sort((a, b) => a.atMs - b.atMs);
  const clusterId = parseBackupName(lastName)?.clusterId;
  const reasons = new Map<string, Retention>();
  if (clusterId === undefined) return reasons;
  for (const one of all) {
    const Reason =
      one.clusterId === clusterId ? 'its volume gets no new backups' : 'belongs to another cluster';
    reasons.set(one.name, { Kept: true, Reason });
  }
  const byVolume = Map.groupBy(all, ({ volume }) => volume);
  const selected = volumes.filter(({ Backup }) => Backup && !Backup.Omitted);
  for (const { Name, Labels, Backup } of [
    { Name: '', Labels: {}, Backup: undefined },
    ...selected,
  ]) {
    const stored = byVolume.get(Name) ?? [];
    const series = Backup?.Series
      ? localSeries(clusterId, Name, Backup.Series, stored)
      : clusterSeries(clusterId, Name, Labels, Backup?.SinceMs);
    const own = stored.filter(series.has);
    const newest = own.findLast((one) => !isFutureBackup(one, nowMs)) ?? own.at(-1);
    if (newest === undefined) continue;
    // Only the leader has seen whether the volume was empty, and it has then reported the backup.
    const written = { ...newest, isEmpty: Shrunk.includes(newest.name) };
    for (const { name, isKept, reason } of expiryOf(
      series,
      own,
      written,
      policy,
      Verification?.Damaged,
    ).verdicts)
      reasons.set(name, { Kept: isKept, Reason: RETENTION_REASONS[reason] });
  }
  return reasons;
}
