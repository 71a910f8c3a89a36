import test from 'ava';
import { InboundMonitor } from '../../../../agent/cluster/node/inbound.ts';
import { silentLog } from '../../../../shared/log.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

/** Starts a monitor whose checks have the given results, and waits for the first one. */
async function monitorWith(...results: (boolean | undefined | Error)[]) {
  const clock = new ManualClock();
  const counts = { checks: 0, changes: 0 };
  const monitor = new InboundMonitor({
    own: { address: '10.0.5.3', port: 7947 },
    ask: async () => {
      const result = results[counts.checks++];
      if (result instanceof Error) throw result;
      return result;
    },
    onChange: () => counts.changes++,
    clock,
    log: silentLog,
  });
  void monitor.run(new AbortController().signal);
  await monitor.checked;
  return { monitor, clock, counts };
}

for (const [what, result] of [
  ['a reachable node', true],
  ['a node whose managers are too old to check', undefined],
] as const) {
  test(`${what} is checked once and has no problem`, async (t) => {
    const { monitor, clock, counts } = await monitorWith(result);
    await clock.advance(300_000);
    t.is(monitor.problem, undefined);
    t.deepEqual(counts, { checks: 1, changes: 0 });
  });
}

test('an unreachable node is reported until a later check succeeds', async (t) => {
  const { monitor, clock, counts } = await monitorWith(false, new Error('no manager'), true);
  t.regex(monitor.problem ?? '', /can only connect outward.* 10\.0\.5\.3:7947/);
  await clock.advance(30_000);
  t.not(monitor.problem, undefined);
  await clock.advance(300_000);
  t.is(monitor.problem, undefined);
  t.deepEqual(counts, { checks: 3, changes: 2 });
});

test('a check that failed is repeated', async (t) => {
  const { monitor, clock } = await monitorWith(new Error('no manager'), false);
  t.is(monitor.problem, undefined);
  await clock.advance(30_000);
  t.not(monitor.problem, undefined);
});
