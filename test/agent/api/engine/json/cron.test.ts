import test from 'ava';
import { cronJson } from '../../../../../agent/api/engine/json/cron.ts';
import { serviceSpec } from '../../../../../agent/api/engine/json/service.ts';
import { isShoalError } from '../../../../../shared/errors.ts';
import { hasSameSchedule } from '../../../../../shared/model/jobs/cron-labels.ts';
import fc from '../../../../support/properties.ts';

const job = (fields: object) => serviceSpec.decode({ Mode: { ReplicatedJob: {} }, ...fields }, '');
const DAILY = { Schedule: '@daily' };
const WHOLE = {
  Schedule: '0 3 * * *',
  TimeZone: 'Europe/Berlin',
  Concurrency: 'replace',
  CatchUp: 3_600e9,
  KeepCompleted: 0,
  KeepFailed: 5,
  Suspend: true,
};

test('Cron is stored as labels, which clients that lack the field send back', (t) => {
  const spec = job({ Cron: WHOLE });
  t.deepEqual(spec.labels, {
    'cron.schedule': '0 3 * * *',
    'cron.time-zone': 'Europe/Berlin',
    'cron.concurrency': 'replace',
    'cron.catch-up': '3600s',
    'cron.keep-completed': '0',
    'cron.keep-failed': '5',
    'cron.suspend': 'true',
  });
  const read = serviceSpec.encode(spec) as object;
  t.false('Cron' in read);
  t.deepEqual(cronJson(job(read)), WHOLE);
});

test('Cron replaces all labels of the schedule, and null removes them', (t) => {
  const Labels = { team: 'a', 'cron.schedule': '@hourly', 'cron.suspend': 'true' };
  const Cron = { ...DAILY, TimeZone: '', CatchUp: 0, Suspend: false };
  t.deepEqual(job({ Labels, Cron }).labels, { team: 'a', 'cron.schedule': '@daily' });
  t.deepEqual(job({ Labels, Cron: null }).labels, { team: 'a' });
  t.deepEqual(job({ Labels }).labels, Labels);
  t.deepEqual(job({ Labels, Cron: null, Mode: { Global: {} } }).labels, Labels);
});

test('explicit defaults do not change the schedule, which would drop a run that is due', (t) => {
  const spec = job({ Labels: { 'cron.schedule': '@daily', 'cron.suspend': 'false' } });
  t.true(hasSameSchedule(spec, job({ Cron: cronJson(spec) })));
  t.false(hasSameSchedule(spec, job({ Cron: { ...DAILY, TimeZone: 'Asia/Tokyo' } })));
});

for (const [fields, message] of [
  [{ Cron: {} }, /^Cron\.Schedule "" is not valid: use five fields/],
  [{ Cron: '@daily' }, /Cron.*an object/],
  [{ Cron: { ...DAILY, Zone: 'UTC' } }, /^Cron\.Zone is unknown: expected Schedule, TimeZone/],
  [{ Cron: { ...DAILY, TimeZone: 'Mars' } }, /^Cron\.TimeZone "Mars" is not valid/],
  [{ Cron: { ...DAILY, CatchUp: 600 } }, /^Cron\.CatchUp "600ns" is not valid.*nanoseconds$/],
  [{ Cron: { ...DAILY, KeepFailed: 101 } }, /^Cron\.KeepFailed "101" is not valid/],
  [{ Cron: DAILY, Mode: { Replicated: {} } }, /^Cron requires a job/],
] as const) {
  test(`a job with ${JSON.stringify(fields)} is rejected`, (t) => {
    t.throws(() => job(fields), { code: 'invalid-argument', message });
  });
}

test('any value in Cron gives a schedule, or an error that names its field', (t) => {
  t.notThrows(() =>
    fc.assert(
      fc.property(fc.constantFrom(...Object.keys(WHOLE)), fc.jsonValue(), (name, value) => {
        try {
          return cronJson(job({ Cron: { ...WHOLE, [name]: value } })) !== undefined;
        } catch (error) {
          return isShoalError(error, 'invalid-argument') && error.message.includes(`Cron.${name}`);
        }
      }),
      { seed: 1, numRuns: 500 },
    ),
  );
});
