import test from 'ava';
import { sourceTarget } from '../../cli/backup/io/backup-source.ts';
import { BackupSchedule } from '../../shared/gen/shoal/v1/objects.ts';

test('sourceTarget() accepts a path with a drive letter only on Windows', (t) => {
  const settings = BackupSchedule.fromPartial({ target: 'C:\\backups' });
  t.deepEqual(sourceTarget(settings, true), { kind: 'directory', path: 'C:\\backups' });
  t.throws(() => sourceTarget(settings, false), { message: /not a valid backup target/ });
  t.throws(() => sourceTarget({ ...settings, region: 'eu' }, true), { message: /only to S3/ });
});
