import test from 'ava';
import {
  changedSchedule,
  changeSchedule,
  type ScheduleChange,
  type ScheduleSettings,
} from '../../../shared/backups/schedule-change.ts';

const NONE = {
  ...{ Schedule: '', TimeZone: '', Target: '', Endpoint: '', Region: '' },
  ...{ KeepCount: 0, KeepForMs: 0 },
};
const VOLUMES = {
  ...{ Selected: ['db', 'files:live'], Labeled: true, All: true },
  ...{ Stacks: ['shop'], Excluded: ['cache'], MaxPauseMs: 5 },
};
const STORED = {
  ...{ Schedule: '@daily', VerifySchedule: '@weekly', TimeZone: 'Europe/Berlin' },
  ...{ Target: 's3://backups', Endpoint: 'https://s3.test', Region: 'eu', VirtualHosted: true },
  ...{
    PassphraseSecret: 'key',
    CredentialsSecret: 'keys',
    CredentialsProfile: 'p',
    CASecret: 'ca',
  },
  ...{ KeepCount: 3, KeepForMs: 1000, Volumes: VOLUMES },
};

test('changedSchedule() changes only the named setting', (t) => {
  for (const change of [
    {},
    { Schedule: '@hourly' },
    { Target: 's3://other' },
    { VerifySchedule: '' },
    { VirtualHosted: false },
    { KeepCount: 0 },
  ])
    t.deepEqual(changedSchedule(STORED, change), { ...STORED, ...change });
  for (const [Volumes, result] of [
    [{ All: false }, { All: false }],
    [{ Labeled: false }, { Labeled: false }],
    [{ MaxPauseMs: 0 }, { MaxPauseMs: 0 }],
    [{ Stacks: { add: ['blog'] } }, { Stacks: ['shop', 'blog'] }],
    [{ Excluded: { remove: ['cache'] } }, { Excluded: [] }],
    [{ Selected: { add: ['db:live'] } }, { Selected: ['files:live', 'db:live'] }],
    [{ Selected: { remove: ['files'] } }, { Selected: ['db'] }],
  ] as const)
    t.deepEqual(changedSchedule(STORED, { Volumes }), {
      ...STORED,
      Volumes: { ...VOLUMES, ...result },
    });
});

test('changedSchedule() applies the defaults only to a new schedule', (t) => {
  const summary = (stored: ScheduleSettings, change: ScheduleChange) => {
    const result = changedSchedule(stored, { Schedule: '@daily', Target: '/b', ...change });
    return [result.KeepCount, result.Volumes?.All];
  };
  t.deepEqual(summary(NONE, {}), [14, true]);
  t.deepEqual(summary(NONE, { Volumes: { Excluded: { add: ['cache'] } } }), [14, true]);
  t.deepEqual(summary(NONE, { Volumes: { Stacks: { add: ['shop'] } } }), [14, false]);
  t.deepEqual(summary(NONE, { KeepCount: 0, Volumes: { All: false } }), [0, undefined]);
  t.deepEqual(summary(NONE, { KeepForMs: 1000 }), [0, true]);
  t.deepEqual(summary({ ...NONE, Target: '/a' }, {}), [0, undefined]);
});

test('changedSchedule() rejects a change that would have no effect, or disable the backups', (t) => {
  for (const [stored, change, message] of [
    [NONE, { Schedule: '@daily' }, /--to is required/],
    [NONE, { Target: '/b' }, /requires a cron expression/],
    [STORED, { Target: '' }, /--to is required/],
    [STORED, { Volumes: { Stacks: { remove: ['blog'] } } }, /has no --stack blog/],
    [{ ...NONE, Target: '/b' }, { Volumes: { MaxPauseMs: 1 } }, /--max-pause requires/],
  ] as const)
    t.throws(() => changedSchedule(stored, change), { message });
});

test('changeSchedule() applies its change again after a concurrent one', async (t) => {
  const Status = { Requests: 0, MadeAtMs: 0, Name: '', Bytes: 0, FailedAtMs: 0, Error: '' };
  const concurrent = { ...STORED, KeepCount: 9 };
  const bodies: object[] = [];
  await changeSchedule(
    {
      read: async () => ({ ...(bodies.length === 0 ? STORED : concurrent), Status, Requests: 0 }),
      async write(body) {
        if (bodies.push(body) === 1) throw Object.assign(new Error('changed'), { status: 412 });
      },
    },
    { Schedule: '@hourly' },
  );
  t.deepEqual(bodies.at(-1), { ...concurrent, Schedule: '@hourly', Previous: concurrent });
});
