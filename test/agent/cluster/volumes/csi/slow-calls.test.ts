import test from 'ava';
import { SlowCalls } from '../../../../../agent/cluster/volumes/csi/slow-calls.ts';
import { sleep } from '../../../../../shared/clock.ts';
import { CsiRelayResponse } from '../../../../../shared/gen/shoal/v1/csi_relay.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';

function driver(durationMs: number, status: string) {
  const clock = new ManualClock();
  const calls = new SlowCalls(clock);
  const started: string[] = [];
  const request = async (key: string) => {
    const response = calls.wait(key, 25_000, async () => {
      started.push(key);
      await sleep(clock, durationMs);
      return CsiRelayResponse.fromPartial({ status });
    });
    await clock.advance(10_000);
    return (await response).status;
  };
  return { clock, started, request };
}

test('a slow call is started once, and its success is kept for the next leader', async (t) => {
  const { clock, started, request } = driver(3_600_000, 'OK');
  t.deepEqual([await request('a'), await request('a')], ['IN_PROGRESS', 'IN_PROGRESS']);
  await clock.advance(3_600_000);
  t.deepEqual([await request('a'), await request('a'), started], ['OK', 'OK', ['a']]);
  await clock.advance(120_000);
  t.deepEqual([await request('a'), await request('b')], ['IN_PROGRESS', 'IN_PROGRESS']);
  t.deepEqual(started, ['a', 'a', 'b']);
});

test('a call that has failed or has finished at once is repeated by the next request', async (t) => {
  const failing = driver(15_000, 'INTERNAL');
  for (const status of ['IN_PROGRESS', 'INTERNAL', 'IN_PROGRESS'])
    t.is(await failing.request('a'), status);
  const quick = driver(1, 'OK');
  t.deepEqual([await quick.request('a'), await quick.request('a')], ['OK', 'OK']);
  t.deepEqual([failing.started.length, quick.started.length], [2, 2]);
});
