import { backupLines } from '../../shared/backups/status-lines.ts';
import type { BackupJson } from '../../shared/docker/api/backup.ts';
import type { ProblemJson } from '../../shared/docker/api/problems.ts';
import { ageText } from '../terminal/table.ts';

/** Formats the backup schedule and the result of the last backup for display. `omitted` is the data that it leaves out. */
export function backupText(
  backup: BackupJson,
  nowMs: number,
  omitted: readonly string[] = [],
  problems: readonly ProblemJson[] = [],
): string {
  if (backup.Target === '') return 'no backups are scheduled: see "shoal backup schedule --help"\n';
  const ago = (atMs: number) => `${ageText(Math.max(0, nowMs - atMs))} ago`;
  return backupLines(backup, ago, omitted, problems)
    .map(([name = '', text]) => `${name.padEnd(13)}${text}\n`)
    .join('');
}
