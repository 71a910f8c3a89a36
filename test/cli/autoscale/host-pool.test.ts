import test from 'ava';
import { hostPoolText, hostSettings } from '../../../cli/autoscale/host-pool.ts';

test('hostSettings() returns only the settings that the flags specify', (t) => {
  t.deepEqual(hostSettings({ host: 'unix:///x' }), {});
  t.deepEqual(hostSettings({ max: '10', idle: '1m30s', 'join-within': '5m', pack: 'yes' }), {
    Max: 10,
    Idle: 90e9,
    JoinWithin: 300e9,
    Pack: true,
  });
});

for (const [flags, message] of [
  [{ max: 'ten' }, 'invalid --max "ten": expected a number, for example 3'],
  [{ min: '-1' }, 'invalid --min "-1": expected a number, for example 3'],
  [{ idle: '10' }, 'invalid --idle "10": expected a duration, for example 90s'],
  [{ pack: 'true' }, 'invalid --pack "true": expected yes or no'],
] as const) {
  test(`hostSettings() rejects ${JSON.stringify(flags)}`, (t) => {
    t.throws(() => hostSettings(flags), { message });
  });
}

const POOL = { Max: 3, Min: 1, Adding: 2, Note: '', GivenUp: 0, Hosts: [] };

test('hostPoolText() shows each host and the reason why no host is being provisioned', (t) => {
  const host = {
    Name: 'shoal-1',
    State: 'adding',
    Since: '2026-01-01T00:00:00Z',
    NodeID: '',
    Reason: 'insufficient capacity for tasks of web',
    Error: 'quota exceeded',
  };
  const note = 'the pool has 3 hosts, and the maximum is 3';
  const text = hostPoolText(
    { ...POOL, Note: note, GivenUp: 2, Hosts: [host] },
    Date.UTC(2026, 0, 1, 0, 5),
  );
  t.is(
    text,
    [
      '1 provisioned hosts (min 1, max 3, up to 2 provisioned at a time)',
      note,
      '2 hosts were abandoned because they did not join in time',
      '',
      'HOST     STATE   FOR        NODE  WHY',
      'shoal-1  adding  5 minutes        insufficient capacity for tasks of web; the host provisioning program failed: quota exceeded',
      '',
    ].join('\n'),
  );
  t.regex(
    hostPoolText({ ...POOL, Max: 0 }, 0),
    /^node autoscaling is disabled: to enable it, set --max/,
  );
});
