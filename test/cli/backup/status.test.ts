import test from 'ava';
import { backupText } from '../../../cli/backup/backup.ts';

test('backupText() shows the warnings of volumes, the damaged backups and a delay', (t) => {
  const text = backupText(
    {
      Requests: 0,
      Schedule: '@daily',
      VerifySchedule: '@weekly',
      TimeZone: '',
      Target: '/mnt/backups',
      Endpoint: '',
      Region: '',
      KeepCount: 0,
      KeepForMs: 0,
      Volumes: { Selected: ['data:live'], Labeled: false },
      Status: {
        Requests: 0,
        MadeAtMs: 0,
        Name: '',
        Bytes: 0,
        FailedAtMs: 0,
        Error: '',
        Run: { AwaitedNode: 'h2' },
        Volumes: { Stored: 1, Failed: 0, Errors: [], Warnings: ['volume data: /log changed'] },
        Verification: { CheckedAtMs: 1, Passed: 1, Failed: 0, Errors: [], Damaged: ['old.backup'] },
      },
    },
    1,
  );
  t.regex(text, /^WARNING +volume data: \/log changed$/m);
  t.regex(text, /^next backup +waiting for the reboot or upgrade of h2/m);
  t.regex(text, /^DAMAGED +old\.backup$/m);
});
