import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import test from 'ava';
import { cpuDemandMs } from '../../../../agent/host/process/io/cpu-demand.ts';
import { StartLimit } from '../../../../agent/host/process/start-limit.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

test('StartLimit waits up to ten minutes for a process that uses CPU', async (t) => {
  const clock = new ManualClock();
  const limit = new StartLimit(clock, () => clock.monotonicMs() / 4);
  await clock.advance(599_000);
  t.false(limit.signal.aborted);
  await clock.advance(1_000);
  t.is(limit.signal.reason.message, 'not ready after 600 s');
  t.is(clock.timers, 0);
});

test('StartLimit aborts after 30 s without CPU activity', async (t) => {
  const clock = new ManualClock();
  const limit = new StartLimit(clock, () => Math.min(clock.monotonicMs(), 50_000));
  await clock.advance(79_000);
  t.false(limit.signal.aborted);
  await clock.advance(1_000);
  t.is(limit.signal.reason.message, 'not ready after 80 s');
});

test('StartLimit does not abort after end()', async (t) => {
  const clock = new ManualClock();
  const limit = new StartLimit(clock, () => 0);
  limit.end();
  await clock.advance(60_000);
  t.false(limit.signal.aborted);
});

test('CPU demand increases for a busy process but not for a sleeping one', async (t) => {
  const computes = spawn('sh', ['-c', 'while :; do :; done']);
  const sleeps = spawn('sleep', ['60']);
  t.teardown(() => [computes, sleeps].map((child) => child.kill()));
  await Promise.all([once(computes, 'spawn'), once(sleeps, 'spawn')]);
  // The demand includes the wait for a CPU, which can be long while `sleep` starts on a busy machine.
  while (!readFileSync(`/proc/${sleeps.pid}/stat`, 'utf8').includes('(sleep) S')) await pause(20);
  const [busyMs, idleMs] = [cpuDemandMs(computes.pid ?? 0), cpuDemandMs(sleeps.pid ?? 0)];
  while (cpuDemandMs(computes.pid ?? 0) < busyMs + 300) await pause(20);
  t.true(cpuDemandMs(sleeps.pid ?? 0) < idleMs + 300);
  t.is(cpuDemandMs(2 ** 30), 0);
});
