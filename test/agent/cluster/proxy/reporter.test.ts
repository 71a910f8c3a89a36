import test from 'ava';
import { ProxyReporter } from '../../../../agent/cluster/proxy/reporter.ts';
import { RouteSample } from '../../../../shared/gen/shoal/v1/ingress.ts';
import { silentLog } from '../../../../shared/log.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

test('waiting requests cause an early sample, and tasks are still observed once a second', async (t) => {
  const clock = new ManualClock();
  const startMs = clock.monotonicMs();
  const sentAtMs: number[] = [];
  const observed: number[] = [];
  const reporter = new ProxyReporter({
    proxy: {
      sample: async () => ({ windowMs: 1, routes: [RouteSample.create()] }),
      taskCounters: async () => [],
      heldRequests: async () => [],
    },
    unresponsive: {
      observe: async (samples) => void observed.push(samples.length),
      reportable: () => [],
    },
    isRunning: () => true,
    send: () => sentAtMs.push(clock.monotonicMs() - startMs),
    onTraffic: () => undefined,
    onBroken: () => t.fail(),
    clock,
    log: silentLog,
  });
  for (const atMs of [1_100, 1_200, 1_900]) {
    await clock.advance(startMs + atMs - clock.monotonicMs());
    reporter.reportWaiting();
  }
  await clock.advance(1_200);
  await reporter.close();
  t.deepEqual(sentAtMs, [1_000, 1_250, 1_900, 2_150, 3_000]);
  t.deepEqual(observed, [1, 3, 1]);
});

test('an idle proxy sends every third sample, and all of them for 70 s after traffic', async (t) => {
  const clock = new ManualClock();
  const startMs = clock.monotonicMs();
  const second = () => (clock.monotonicMs() - startMs) / 1_000;
  const sent: number[] = [];
  const withTraffic: number[] = [];
  const reporter = new ProxyReporter({
    proxy: {
      sample: async () => ({ windowMs: 1, routes: second() === 8 ? [RouteSample.create()] : [] }),
      taskCounters: async () => [],
      heldRequests: async () => [],
    },
    unresponsive: {
      observe: async () => undefined,
      reportable: () => (second() === 86 ? ['t1'] : []),
    },
    isRunning: () => true,
    send: () => sent.push(second()),
    onTraffic: () => withTraffic.push(second()),
    onBroken: () => t.fail(),
    clock,
    log: silentLog,
  });
  await clock.advance(87_000);
  await reporter.close();
  t.deepEqual(withTraffic, [8]);
  const afterTraffic = Array.from({ length: 71 }, (_, index) => 8 + index);
  t.deepEqual(sent, [1, 4, 7, ...afterTraffic, 81, 84, 86, 87]);
});
