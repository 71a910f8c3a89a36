import test from 'ava';
import { RuleChanges } from '../../../../agent/network/kernel/rule-changes.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

test('a burst of firewall transactions gives one notification, and a steady stream gives few', async (t) => {
  const clock = new ManualClock();
  const changes = new RuleChanges(clock);
  const heard: string[] = [];
  const end = changes.listen((change) => heard.push(change));
  for (const change of ['changed', 'lost', 'changed'] as const) changes.notice(change);
  t.deepEqual(heard, []);
  await clock.advance(100);
  t.deepEqual(heard, ['lost']);
  for (let i = 0; i < 100; i++) {
    changes.notice('changed');
    await clock.advance(100);
  }
  t.is(heard.length, 1 + 5);
  end();
  changes.notice('changed');
  await clock.advance(2_000);
  t.is(heard.length, 1 + 5);
  changes.notice('changed');
  changes.close();
  t.is(clock.timers, 0);
});
