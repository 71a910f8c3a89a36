import test from 'ava';
import {
  afterProbe,
  type HealthState,
  monitorHealth,
} from '../../../../agent/containers/common/health.ts';
import { HealthStore } from '../../../../agent/containers/common/health-store.ts';
import type { ExecProcess } from '../../../../agent/containers/runtime/types.ts';
import type { Healthcheck } from '../../../../shared/gen/shoal/v1/objects.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import { StallingClock } from '../../../support/stalling-clock.ts';

const CHECK: Healthcheck = {
  test: ['CMD', 'true'],
  intervalNs: 1e9,
  timeoutNs: 1e9,
  startPeriodNs: 5e9,
  startIntervalNs: 0,
  retries: 2,
};
const START: HealthState = { healthy: false, failures: 0, startedAtMs: 0 };
const GOOD = { ok: true, output: 'fine', exitCode: 0 };
const BAD = { ok: false, output: 'refused', exitCode: 1 };

test('afterProbe() reports healthy once, at the first success', (t) => {
  const first = afterProbe(START, GOOD, CHECK, 100);
  t.deepEqual(first.verdict, { healthy: true, output: 'fine' });
  t.is(afterProbe(first.state, GOOD, CHECK, 200).verdict, undefined);
});

test('afterProbe() does not count failures in the start period', (t) => {
  let state = START;
  for (let i = 0; i < 10; i++) {
    const next = afterProbe(state, BAD, CHECK, 4_999);
    t.is(next.verdict, undefined);
    state = next.state;
  }
  t.is(state.failures, 0);
});

test('afterProbe() reports unhealthy after the configured number of consecutive failures', (t) => {
  const one = afterProbe(START, BAD, CHECK, 6_000);
  t.is(one.verdict, undefined);
  const good = afterProbe(one.state, GOOD, CHECK, 7_000);
  const again = afterProbe(good.state, BAD, CHECK, 8_000);
  t.is(again.verdict, undefined);
  t.deepEqual(afterProbe(again.state, BAD, CHECK, 9_000).verdict, {
    healthy: false,
    output: 'refused',
  });
});

test('afterProbe() counts failures in the start period once it was healthy', (t) => {
  const good = afterProbe(START, GOOD, CHECK, 100);
  const one = afterProbe(good.state, BAD, CHECK, 200);
  t.deepEqual(afterProbe(one.state, BAD, CHECK, 300).verdict, {
    healthy: false,
    output: 'refused',
  });
});

test('a health check that finished while the daemon was stalled does not time out', async (t) => {
  const clock = new ManualClock();
  const thread = new StallingClock(clock);
  const exec = async (_id: string, _config: unknown, signal: AbortSignal) => {
    const ended = new Promise<number>((resolve, reject) => {
      clock.after(200, () => thread.read(() => resolve(0)));
      signal.addEventListener('abort', () => reject(new Error('too late')));
    });
    ended.catch(() => undefined);
    const output = async function* () {
      yield* [];
    };
    return partialFake<ExecProcess>({ output, wait: () => ended, kill: async () => undefined });
  };
  const stop = new AbortController();
  const verdicts = monitorHealth({
    runtime: { exec, get: async () => undefined },
    clock: thread,
    containerId: 'c1',
    check: { ...CHECK, startPeriodNs: 0, retries: 1 },
    up: async () => undefined,
    book: new HealthStore(),
    signal: stop.signal,
  });
  const first = verdicts.next();
  await clock.advance(1_050); // The check has started.
  thread.stall(30_000);
  await clock.advance(31_000);
  t.deepEqual((await first).value, { healthy: true, output: '' });
  stop.abort();
});
