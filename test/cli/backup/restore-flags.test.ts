import test from 'ava';
import { UsageError } from '../../../cli/command-line/arguments.ts';
import { restore } from '../../../cli/commands/stored-backups.ts';
import { backupName } from '../../../shared/backups/names.ts';

type Call = Parameters<typeof restore.run>[0];

for (const other of [{ drill: true }, { 'advertise-addr': '10.0.0.1' }, { 'ca-key': 'key.pem' }]) {
  const flag = `--${Object.keys(other)}`;
  test(`backup restore rejects --images-only with ${flag}`, async (t) => {
    const call = { flags: { 'images-only': true, ...other }, rest: [backupName('c', 1000)] };
    await t.throwsAsync(restore.run(call as unknown as Call), {
      instanceOf: UsageError,
      message: new RegExp(`^--images-only .*${flag}`),
    });
  });
}
