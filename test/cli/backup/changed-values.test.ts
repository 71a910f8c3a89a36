import test from 'ava';
import { changedValueLines } from '../../../cli/backup/changed-values.ts';

const change = (Name: string, day: number, Reverted = false) => ({
  Name,
  At: `2026-01-0${day}T00:00:00Z`,
  Reverted,
});
const HISTORY = {
  Changes: [
    change('OLD', 1),
    change('UNDONE', 3, true),
    change('DB', 3),
    change('UNDONE', 4),
    change('api.env', 4),
  ],
  Accounts: [{ Service: 'shop_db', User: 'app', Variables: ['DB'] }],
};
const linesOn = (day: number, services: string[]) =>
  changedValueLines('shop', HISTORY, Date.parse(`2026-01-0${day}T00:00:00Z`), services);

test('the plan names the values that differ from those of the backup, and the passwords that Shoal sets', (t) => {
  const [password, warning = ''] = linesOn(2, ['shop_db']);
  t.is(
    password,
    'DB has changed since the backup, so user app in shop_db gets the current password',
  );
  t.regex(warning, /have changed since the backup: api\.env\. /);
  t.regex(linesOn(2, []).join(), /^Warning: .* backup: DB, api\.env\. /);
  t.deepEqual(linesOn(5, ['shop_db']), []);
});
