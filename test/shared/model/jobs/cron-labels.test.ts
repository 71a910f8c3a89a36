import test from 'ava';
import { parseCronLabels } from '../../../../shared/model/jobs/cron-labels.ts';

const cron = (labels: Record<string, string>) =>
  parseCronLabels(
    Object.fromEntries(Object.entries(labels).map(([key, value]) => [`cron.${key}`, value])),
  );

test("cron labels define a job's schedule, and omitted labels have defaults", (t) => {
  t.is(parseCronLabels({ 'com.example.cron': 'x' }), undefined);
  t.like(cron({ schedule: '@daily' }), {
    ok: true,
    settings: {
      timezone: '',
      concurrency: 'forbid',
      catchUpMs: 600_000,
      keepCompleted: 3,
      keepFailed: 1,
      suspend: false,
    },
  });
  const all = {
    schedule: '*/5 2-4 * * 1-5',
    'time-zone': 'Europe/Berlin',
    concurrency: 'replace',
    'catch-up': '1h',
    'keep-completed': '0',
    'keep-failed': '10',
    suspend: 'true',
  };
  t.like(cron(all), {
    ok: true,
    settings: {
      timezone: 'Europe/Berlin',
      concurrency: 'replace',
      catchUpMs: 3600_000,
      keepCompleted: 0,
      keepFailed: 10,
      suspend: true,
    },
  });
});

const WRONG: readonly [Record<string, string>, RegExp][] = [
  [{ suspend: 'true' }, /^cron\.schedule is missing: specify a schedule/],
  [{ schedule: '* * * *' }, /^cron\.schedule "\* \* \* \*" is not valid: use five fields/],
  [{ schedule: '@reboot' }, /^cron\.schedule "@reboot" is not valid/],
  [{ schedule: 'constructor' }, /^cron\.schedule "constructor" is not valid/],
  [
    { schedule: '0 0 30 2 *' },
    /^cron\.schedule "0 0 30 2 \*" is not valid: the date does not exist/,
  ],
  [{ 'time-zone': 'Berlin' }, /^cron\.time-zone "Berlin" is not valid: use an IANA name/],
  [{ concurrency: 'never' }, /^cron\.concurrency "never" is not valid: use allow, forbid, replace/],
  [{ 'catch-up': '10' }, /^cron\.catch-up "10" is not valid: use a duration/],
  [{ 'catch-up': '1s' }, /^cron\.catch-up "1s" is not valid: use a duration from 1m/],
  [{ 'keep-completed': '-1' }, /^cron\.keep-completed "-1" is not valid: use a number/],
  [{ 'keep-failed': '101' }, /^cron\.keep-failed "101" is not valid: use a number/],
  [{ suspend: 'yes' }, /^cron\.suspend "yes" is not valid: use true or false/],
  [{ suspend: 'constructor' }, /^cron\.suspend "constructor" is not valid/],
  [{ timezone: 'UTC' }, /^cron\.timezone is unknown: did you mean cron\.time-zone\?/],
  [{ other: 'x' }, /^cron\.other is unknown: use one of schedule, /],
];
for (const [labels, message] of WRONG) {
  test(`${JSON.stringify(labels)} is rejected with the name of the label`, (t) => {
    const schedule = 'suspend' in labels && labels.suspend === 'true' ? {} : { schedule: '@daily' };
    const result = cron({ ...schedule, ...labels });
    t.is(result?.ok, false);
    if (result?.ok === false) t.regex(result.errors.join('; '), message);
  });
}
