import test from 'ava';
import { backupLines } from '../../../shared/backups/status-lines.ts';
import type { BackupJson } from '../../../shared/docker/api/backup.ts';

for (const [MadeAtMs, TargetSinceMs, text] of [
  [0, 0, 'none yet'],
  [5, 0, 'none since this target was set. The last one before that was at 5'],
  [5, 1, 'at 5: state (9 bytes)'],
  [5, undefined, 'at 5: state (9 bytes)'],
] as const) {
  test(`backupLines() describes a last backup at ${MadeAtMs} with a target since ${TargetSinceMs}`, (t) => {
    const Status = { MadeAtMs, TargetSinceMs, Name: 'state', Bytes: 9, Error: '' };
    const backup = { Schedule: '@daily', Target: '/backups', Endpoint: '', Status } as BackupJson;
    const lines = backupLines(backup, (atMs) => `at ${atMs}`, [], []);
    t.is(Object.fromEntries(lines)['last backup'], text);
  });
}
