import { isFutureBackup, parseBackupName, type StoredFile } from '../../../shared/backups/names.ts';
import { UsageError } from '../../command-line/arguments.ts';
import type { StoredBackup } from './volume-plan.ts';

/** Parses an RFC 3339 time, or the name of a backup. Returns 0 if there is no limit. */
export function parseUntilMs(text: string | undefined): number {
  if (text === undefined) return 0;
  const isTime = /^\d{4}-\d\d-\d\dT\d\d:\d\d(:\d\d)?(Z|[+-]\d\d:\d\d)$/.test(text);
  const atMs = isTime ? Date.parse(text) : (parseBackupName(text)?.atMs ?? Number.NaN);
  if (atMs > 0) return atMs;
  throw new UsageError(
    `invalid --at "${text}": expected a time such as 2026-01-05T03:00:00Z, or the name of a backup`,
  );
}

/** Returns the backups of one cluster up to a time, newest first. Throws unless one of them has the cluster's state. */
export function usableBackups(
  files: readonly StoredFile[],
  clusterId: string | undefined,
  untilMs: number,
): StoredBackup[] {
  const all = files
    .flatMap(({ name, bytes }) => {
      const backup = parseBackupName(name);
      return backup ? [{ ...backup, bytes }] : [];
    })
    .sort((a, b) => b.atMs - a.atMs);
  const states = all.filter(({ volume }) => volume === '');
  const clusters = Map.groupBy(states, (one) => one.clusterId);
  if (clusters.size === 0) throw new Error('the target contains no backup of a cluster');
  const id = clusterId ?? (clusters.size === 1 ? states[0]?.clusterId : undefined);
  const oldest = clusters.get(id ?? '')?.at(-1);
  if (oldest === undefined) {
    const known = [...clusters].map(([one, [last]]) => `${one} (${timeText(last?.atMs ?? 0)})`);
    throw new UsageError(`select a cluster with --cluster-id. The target has ${known.join(', ')}`);
  }
  if (untilMs > 0 && oldest.atMs > untilMs)
    throw new UsageError(`invalid --at: the oldest backup is from ${timeText(oldest.atMs)}`);
  return all.filter((one) => one.clusterId === id && (untilMs === 0 || one.atMs <= untilMs));
}

/**
 * Throws if the dates do not show which backup was written last. A backup from a clock that was ahead would otherwise
 * be preferred to all backups since the correction. `backups` has the newest first.
 */
export function requireKnownOrder(backups: readonly StoredBackup[], nowMs: number): void {
  const future = backups.find((one) => isFutureBackup(one, nowMs));
  const past = backups.filter((one) => !isFutureBackup(one, nowMs));
  if (future === undefined || !past.some(({ volume }) => volume === '')) return;
  const [futureTime, pastTime] = [future, past[0]].map((one) => timeText(one?.atMs ?? 0));
  throw new UsageError(
    `cannot determine the newest backup, because ${future.name} is dated in the future. If the cluster's clock was ahead and has been corrected since, add --at ${pastTime}. If it was never corrected, or this host's clock is behind, add --at ${futureTime}`,
  );
}

export function timeText(atMs: number): string {
  return new Date(atMs).toISOString().replace('.000', '');
}
