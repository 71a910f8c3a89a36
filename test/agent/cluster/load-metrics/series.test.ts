import test from 'ava';
import { match, type Reading, TaskSeries } from '../../../../agent/cluster/load-metrics/series.ts';
import fc from '../../../support/properties.ts';

const series = (...readings: Reading[]) => {
  const made = new TaskSeries();
  return readings.map((reading) => made.next(reading));
};
const traffic = (requests: number, replies: number, connections = 0) => ({
  requests,
  replies,
  connections,
});

test('rates are computed over the time between two readings', (t) => {
  const [first, second] = series(
    {
      atMs: 1_000,
      resources: { cpuNs: 5e9, memoryBytes: 10, networkBytes: 1_000, pids: 3 },
      traffic: traffic(10, 10, 1),
    },
    {
      atMs: 3_000,
      resources: { cpuNs: 6e9, memoryBytes: 12, networkBytes: 5_000, pids: 4, openConnections: 6 },
      traffic: traffic(30, 30, 5),
    },
  );
  t.is(first, undefined);
  t.deepEqual(second, {
    windowMs: 2_000,
    sizeBytes: undefined,
    cpuCores: 0.5,
    memoryBytes: 12,
    networkBytes: 2_000,
    pids: 4,
    openConnections: 6,
    requests: 10,
    connections: 2,
  });
});

test('a metric that is missing from either reading is absent from the sample', (t) => {
  const [, second, third] = series(
    { atMs: 0, resources: { memoryBytes: 1 } },
    { atMs: 1_000, resources: { memoryBytes: 2, cpuNs: 7 } },
    { atMs: 2_000, resources: { cpuNs: 1e9 + 7 } },
  );
  t.is(second?.cpuCores, undefined);
  t.is(second?.memoryBytes, 2);
  t.is(second?.requests, undefined);
  t.is(third?.cpuCores, 1);
  t.is(third?.memoryBytes, undefined);
});

test('an empty reading yields no sample', (t) => {
  t.deepEqual(series({ atMs: 0 }, { atMs: 1_000 }, { atMs: 2_000, resources: {} }), [
    undefined,
    undefined,
    undefined,
  ]);
});

test('a counter that decreases starts a new series', (t) => {
  const [, second, third] = series(
    { atMs: 0, resources: { cpuNs: 5e9, pids: 1 }, traffic: traffic(100, 100, 9) },
    { atMs: 1_000, resources: { cpuNs: 1e9, pids: 1 }, traffic: traffic(3, 3, 1) },
    { atMs: 2_000, resources: { cpuNs: 2e9, pids: 1 }, traffic: traffic(5, 5, 2) },
  );
  t.is(second?.cpuCores, undefined);
  t.is(second?.requests, undefined);
  t.is(second?.connections, undefined);
  t.is(third?.cpuCores, 1);
  t.is(third?.requests, 2);
  t.is(third?.connections, 1);
});

test('two readings at the same time yield no sample', (t) => {
  t.is(
    series({ atMs: 5, resources: { pids: 1 } }, { atMs: 5, resources: { pids: 1 } })[1],
    undefined,
  );
});

test('a request that is answered in the next window is counted in that window', (t) => {
  const [, second, third, fourth] = series(
    { atMs: 0, traffic: traffic(0, 0) },
    { atMs: 1_000, traffic: traffic(100, 97) },
    { atMs: 2_000, traffic: traffic(200, 200) },
    { atMs: 3_000, traffic: traffic(300, 300) },
  );
  t.deepEqual([second?.requests, third?.requests, fourth?.requests], [97, 103, 100]);
});

test('an upload or a stream is counted by its requests, not by its packets', (t) => {
  const [, upload, stream] = series(
    { atMs: 0, traffic: traffic(0, 0) },
    { atMs: 1_000, traffic: traffic(1_000, 2) },
    { atMs: 2_000, traffic: traffic(1_001, 3) },
  );
  t.is(upload?.requests, 2);
  t.is(stream?.requests, 1);
});

test('no request is lost or invented however windows split requests and replies', (t) => {
  const step = fc.record({ asked: fc.nat(20), late: fc.nat(5) });
  t.notThrows(() =>
    fc.assert(
      fc.property(fc.array(step, { minLength: 1, maxLength: 30 }), (steps) => {
        let waiting = { asked: 0, answered: 0 };
        let open = 0;
        let counted = 0;
        let total = 0;
        for (const { asked, late } of [...steps, { asked: 0, late: 0 }]) {
          // Each window answers the previous window's open requests and all but the last few of its own.
          const left = Math.min(late, asked);
          const answered = open + asked - left;
          open = left;
          total += asked;
          const { matched, unmatched } = match(waiting, { asked, answered });
          counted += matched;
          waiting = unmatched;
        }
        return counted === total;
      }),
    ),
  );
});

test('writes without a matching request or reply do not accumulate', (t) => {
  let waiting = { asked: 0, answered: 0 };
  for (let i = 0; i < 1_000; i++) waiting = match(waiting, { asked: 10, answered: 0 }).unmatched;
  t.true(waiting.asked <= 20);
});
