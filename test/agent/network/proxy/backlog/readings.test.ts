import test from 'ava';
import { BacklogReadings } from '../../../../../agent/network/proxy/backlog/readings.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';

/** Sends a query every 10 ms, and returns the times at which the task was read. */
async function readTimes(backlog: number, forMs: number): Promise<number[]> {
  const clock = new ManualClock();
  const readings = new BacklogReadings(clock);
  const times: number[] = [];
  for (let atMs = 0; atMs < forMs; atMs += 10) {
    readings.get('task', () => {
      times.push(atMs);
      return backlog;
    });
    await clock.advance(10);
  }
  return times;
}

test('a task with a backlog is read five times a second, however many proxies ask', async (t) => {
  t.is((await readTimes(5, 4_000)).length, 20);
});

test('a task without a backlog is read less often after two seconds', async (t) => {
  t.deepEqual((await readTimes(0, 4_000)).slice(9), [1_800, 2_000, 2_700, 3_400]);
});
