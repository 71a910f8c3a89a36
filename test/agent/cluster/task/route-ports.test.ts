import test from 'ava';
import { portFinding } from '../../../../agent/cluster/task/route-ports.ts';

for (const [open, loopback, ranMs, problem] of [
  [[], [], 29_000, /^$/],
  [[], [6379], 30_000, /port 80, but the container does not listen on any port yet/],
  [[8080], [], 4_000, /^$/],
  [[8080, 9090], [], 5_000, /port 80, but the container listens on ports 8080, 9090: set "port"/],
  [[1, 2, 3, 4, 5, 6], [], 5_000, /listens on ports 1, 2, 3, 4, 5 and others:/],
  [[], [80], 5_000, /only on localhost: make it listen on 0\.0\.0\.0/],
] as const) {
  test(`a route to port 80, with [${open}] and local [${loopback}] open after ${ranMs} ms`, (t) => {
    t.regex(portFinding([80], open, loopback, ranMs)?.problem ?? 'none', problem);
  });
}

test('only the closed ports of the routes are reported', (t) => {
  t.is(portFinding([80], [80, 81], [], 60_000), undefined);
  t.deepEqual(portFinding([80, 81], [80], [], 0)?.closed, { ports: [81], listensElsewhere: true });
});
