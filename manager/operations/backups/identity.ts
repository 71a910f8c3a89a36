// Detects a target that is not the one that has the cluster's backups, such as the empty mount point of a share.
import { backupName, timeOf } from '../../../shared/backups/names.ts';
import type { BackupSchedule, BackupStatus } from '../../../shared/gen/shoal/v1/objects.ts';
import { precondition } from '../../model/errors.ts';
import type { BackupStore } from './backup-store.ts';
import type { StoredSeries } from './series.ts';

const MARKER_TEXT = "This file identifies the target of a Shoal cluster's backups. Keep it.\n";

/** The marker has the prefix of the cluster's backups, so the same listing finds it. */
function markerName(clusterId: string, sinceMs: number): string {
  return backupName(clusterId, sinceMs).replace(/\.backup$/, '.target');
}

/**
 * Returns the time that identifies the target, or undefined if the target is new or cannot be listed. Throws if it has
 * neither its marker nor any backup since that time.
 */
export function checkIdentity(
  { id, files, ...listing }: Pick<StoredSeries, 'id' | 'files' | 'error'>,
  schedule: BackupSchedule,
  status: BackupStatus | undefined,
  consequence = 'nothing was written',
): number | undefined {
  const { targetSinceMs: sinceMs, name = '', requests = 0 } = status ?? {};
  if ('error' in listing) return sinceMs || undefined;
  const times = files.flatMap((file) => timeOf(file.name, id) ?? []);
  if (!sinceMs) {
    // A target without a recorded identity is adopted with its backups.
    if (times.length > 0) return times.reduce((a, b) => Math.min(a, b));
    if (sinceMs === 0 || name === '') return undefined;
  } else {
    const hasMarker = files.some((file) => file.name === markerName(id, sinceMs));
    if (hasMarker || times.some((atMs) => atMs >= sinceMs)) return sinceMs;
  }
  if ((schedule.newTargetRequest ?? 0) > requests) return undefined;
  throw precondition(
    `${schedule.target} has none of the backups that were stored there, so ${consequence}: check that it is mounted on every manager. If it is a new, empty target, run "shoal backup now --new-target"`,
  );
}

/** Stores the marker, unless the target has it or needs none. */
export async function markTarget(
  files: BackupStore,
  series: StoredSeries,
  sinceMs: number,
  signal: AbortSignal,
): Promise<void> {
  const name = markerName(series.id, sinceMs);
  // Credentials that cannot list the target cannot find the marker either.
  if (!files.needsMarker || 'error' in series || series.files.some((one) => one.name === name))
    return;
  await files.put(name, ReadableStream.from([Buffer.from(MARKER_TEXT)]), signal);
}
