import test from 'ava';
import { latencyQuantileMs } from '../../../../manager/integrations/traffic/counts.ts';
import { TrafficTable } from '../../../../manager/integrations/traffic/table.ts';
import type { RouteSample } from '../../../../shared/gen/shoal/v1/ingress.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { histogramOf, routeSample } from '../../../support/traffic.ts';

function tableOf() {
  const routes = new Set(['web/default', 'web/api']);
  const table = new TrafficTable((serviceId, route) => routes.has(`${serviceId}/${route}`));
  /** Adds the same sample in each of the given seconds. */
  const report = (from: number, to: number, ...samples: RouteSample[]) => {
    for (let second = from; second <= to; second++) {
      table.add('n1', { windowMs: 1_000, routes: samples }, second * 1_000);
    }
  };
  return { table, routes, report };
}

test('traffic is unknown without reports, and zero with empty reports', (t) => {
  const { table, report } = tableOf();
  const at = (second: number) => table.recent('web', 60_000, {}, second * 1_000);
  t.is(at(100), undefined);
  report(100, 101);
  t.is(at(101), undefined);
  report(102, 105);
  t.like(at(105), { windowMs: 3_000, requestsPerSecond: 0, concurrent: 0 });
  t.true(table.isReporting('n1', 115_000));
  t.false(table.isReporting('n1', 116_000));
  t.is(at(116), undefined);
  // The time without reports does not count as time without traffic.
  report(130, 135, routeSample({ requests: 10 }));
  t.like(at(135), { windowMs: 3_000, requestsPerSecond: 10 });
});

for (let seed = 1; seed <= 5; seed++) {
  test(`proxies that report at different moments add up to the true rate, seed ${seed}`, (t) => {
    const random = new SeededRandom(seed);
    const { table } = tableOf();
    const phasesMs = Array.from({ length: 20 }, () => Math.floor(random.next() * 1_000));
    const routes = [routeSample({ requests: 50, errors: 5, concurrent: 2 })];
    const misses: number[] = [];
    for (let nowMs = 0; nowMs < 90_000; nowMs += 500) {
      for (const [node, phaseMs] of phasesMs.entries()) {
        const ageMs = (nowMs + phaseMs) % 1_000;
        if (ageMs < 500) table.add(`n${node}`, { windowMs: 1_000, routes }, nowMs - ageMs);
      }
      for (const windowMs of nowMs < 4_000 ? [] : [2_000, 60_000]) {
        const seen = table.recent('web', windowMs, {}, nowMs + 499);
        const { requestsPerSecond = 0, errorsPerSecond = 0, concurrent = 0 } = seen ?? {};
        misses.push(requestsPerSecond - 1_000, errorsPerSecond - 100, concurrent - 40);
      }
    }
    t.true(Math.max(...misses.map(Math.abs)) < 1e-6);
  });
}

test('routes and canary groups are separate, and a removed route is forgotten', (t) => {
  const { table, routes, report } = tableOf();
  const samples = [{ requests: 1 }, { requests: 2, canary: true }, { requests: 4, route: 'api' }];
  report(1, 10, ...samples.map((fields) => routeSample(fields)));
  const filters = [{}, { route: 'default' }, { canary: true }, { canary: false }];
  const rates = () =>
    filters.map((by) => table.recent('web', 5_000, by, 10_000)?.requestsPerSecond);
  t.deepEqual(rates(), [7, 3, 2, 5]);
  t.is(table.total('web', {}).requests, 70);
  routes.delete('web/api');
  table.prune('web');
  t.deepEqual(rates(), [3, 3, 2, 1]);
});

for (const [what, fields] of Object.entries({
  'an unknown route': { route: 'other' },
  'a concurrency of NaN': { concurrent: Number.NaN },
  'an infinite concurrency': { concurrent: Number.POSITIVE_INFINITY },
  'a negative concurrency': { concurrent: -1 },
  'more errors than requests': { errors: 6 },
  'too many buckets': { latencyCounts: Array(49).fill(1) },
})) {
  test(`a sample with ${what} is ignored`, (t) => {
    const { table, report } = tableOf();
    report(1, 1, routeSample({ requests: 5, ...fields }), routeSample({ requests: 1 }));
    t.like(table.total('web', {}), { requests: 1, errors: 0, busyMs: 0 });
  });
}

test('a window of no time is ignored, and a window of weeks is spread over its length', (t) => {
  const { table, report } = tableOf();
  report(1, 10);
  table.add('n2', { windowMs: 0, routes: [routeSample({ requests: 5 })] }, 10_000);
  table.add('n2', { windowMs: 4e9, routes: [routeSample({ requests: 4e6 })] }, 10_000);
  t.is(table.recent('web', 5_000, {}, 10_000)?.requestsPerSecond.toFixed(6), '1.000000');
});

test('a proxy that times a part of its responses counts with all of them', (t) => {
  const { table, report } = tableOf();
  const busy = routeSample({ requests: 990, latencyCounts: histogramOf(Array(10).fill(10)) });
  report(1, 1, busy, routeSample({ requests: 10 }, 1_000));
  const total = table.total('web', {});
  t.is(total.timed, 20);
  t.true((latencyQuantileMs(total, 0.95) ?? Number.NaN) < 12.5);
  t.true((latencyQuantileMs(total, 1) ?? Number.NaN) >= 1_000);
  t.is(latencyQuantileMs(table.total('none', {}), 0.5), undefined);
});

test("queue() sums each node's newest sample at once, until the limit ends or the node is silent", (t) => {
  const { table } = tableOf();
  const queued = (waiting: number, fields: Partial<RouteSample> = {}) =>
    routeSample({ arrived: 10, queue: { waiting, rejected: 0, isSaturated: false }, ...fields });
  t.is(table.queue('web', {}, 0), undefined);
  table.add('n1', { windowMs: 1_000, routes: [queued(9)] }, 1_000);
  table.add('n1', { windowMs: 250, routes: [queued(3), queued(2, { route: 'api' })] }, 1_250);
  table.add('n2', { windowMs: 1_000, routes: [queued(1), queued(7, { route: 'gone' })] }, 2_000);
  table.add('n3', { windowMs: 1_000, routes: [routeSample({ arrived: 99 })] }, 2_000);
  t.like(table.queue('web', {}, 2_000), { waiting: 6, arrivedPerSecond: 90, nodes: 2 });
  t.like(table.queue('web', {}, 2_000), { windowMs: 250, isSaturated: false });
  t.like(table.queue('web', { route: 'api' }, 2_000), { waiting: 2, nodes: 1 });
  t.is(table.queue('web', { canary: true }, 2_000), undefined);
  t.like(table.queue('web', {}, 4_000), { waiting: 1, nodes: 1 });
  table.add('n2', { windowMs: 1_000, routes: [] }, 4_000);
  t.is(table.queue('web', {}, 4_000), undefined);
});

test('arrivals and the times of a queue are summed, also for proxies that count no arrivals', (t) => {
  const { table, report } = tableOf();
  report(1, 1, routeSample({ requests: 4, unanswered: 3 }));
  const queue = { waiting: 0, rejected: 2, isSaturated: true };
  report(2, 3, routeSample({ arrived: 10, requests: 5, errors: 2, queue }));
  report(4, 4, routeSample({ arrived: 1, queue: { waiting: 1, rejected: 0, isSaturated: false } }));
  t.like(table.total('web', {}), { arrived: 28, shed: 4, saturatedMs: 2_000, queuedMs: 1_000 });
});

test('the timed responses stand for all responses except those of the queue', (t) => {
  const { table, report } = tableOf();
  const queue = { waiting: 0, rejected: 80, isSaturated: true };
  const latencyCounts = [10];
  report(1, 1, routeSample({ requests: 100, errors: 80, latencyCounts, staticFiles: 4, queue }));
  const { latency, staticFiles } = table.total('web', {});
  t.deepEqual([latency[0], staticFiles], [20, 8]);
});
