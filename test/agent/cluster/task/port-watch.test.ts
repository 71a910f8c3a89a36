import test from 'ava';
import { portFinding, requiredPorts } from '../../../../agent/cluster/task/port-watch.ts';
import { Task } from '../../../../shared/gen/shoal/v1/objects.ts';

const tcp = (ports: readonly number[]) => new Set(ports.map((port) => `${port}/tcp`));
const routed = (...ports: number[]) => ({ kind: 'route', tcp: ports, udp: [] }) as const;

for (const [open, loopback, ranMs, problem] of [
  [[], [], 29_000, /^$/],
  [[], [], 30_000, /port 80, but the container does not listen on any port yet/],
  [[], [6379], 30_000, /port 80, but the container listens only on localhost so far, on port 6379/],
  // The embedded DNS server listens on port 1013 in the container's network namespace.
  [[], [1013], 30_000, /port 80, but the container does not listen on any port yet/],
  [[], [1013, 6379], 30_000, /only on localhost so far, on port 6379: /],
  [[8080], [], 4_000, /^$/],
  [[8080, 9090], [], 5_000, /port 80, but the container listens on ports 8080, 9090: set "port"/],
  [[1, 2, 3, 4, 5, 6], [], 5_000, /listens on ports 1, 2, 3, 4, 5 and others:/],
  [[], [80], 5_000, /only on localhost: make it listen on 0\.0\.0\.0/],
] as const) {
  test(`a route to port 80, with [${open}] and local [${loopback}] open after ${ranMs} ms`, (t) => {
    t.regex(portFinding(routed(80), tcp(open), tcp(loopback), ranMs)?.problem ?? 'none', problem);
  });
}

test('only the closed ports of the routes are reported', (t) => {
  t.is(portFinding(routed(80), tcp([80, 81]), tcp([]), 60_000), undefined);
  t.deepEqual(portFinding(routed(80, 81), tcp([80]), tcp([]), 0)?.closed, {
    ports: [81],
    listensElsewhere: true,
  });
});

/** Returns the problem of a task after a minute. Ports have the form `80/tcp`. */
function problemOf(published: string[], open: string[], loopback: string[] = [], fields = {}) {
  const ports = published.map((port) => ({
    targetPort: Number.parseInt(port, 10),
    protocol: port.split('/')[1] ?? '',
  }));
  const required = requiredPorts(Task.fromPartial({ ports, ...fields }));
  return portFinding(required, new Set(open), new Set(loopback), 60_000)?.problem;
}

test('a task that listens on none of its published ports is explained', (t) => {
  t.regex(
    problemOf(['80/tcp', '443/tcp', '443/udp'], ['3000/tcp']) ?? '',
    /^the service publishes container ports 80, 443, but the container listens on port 3000: correct the target port/,
  );
  t.regex(problemOf(['80/tcp'], [], ['80/tcp']) ?? '', /port 80, .* only on localhost/);
  t.regex(problemOf(['80/tcp'], ['41000/udp']) ?? '', /does not listen on any TCP port yet/);
  t.regex(problemOf(['53/tcp'], ['53/udp']) ?? '', /only for UDP: append "\/udp"/);
  t.regex(problemOf(['80/udp'], ['80/tcp']) ?? '', /only for TCP: remove "\/udp"/);
});

test('one open port is enough, and a UDP port can be closed', (t) => {
  t.is(problemOf(['80/tcp', '443/tcp'], ['80/tcp']), undefined);
  t.is(problemOf(['53/tcp', '53/udp'], ['53/udp', '8080/tcp']), undefined);
  t.is(problemOf(['514/udp'], ['8080/tcp']), undefined);
  t.is(problemOf(['53/udp'], ['53/tcp', '53/udp']), undefined);
  t.is(problemOf([], ['8080/tcp']), undefined);
});

test('published ports are not checked if the sockets do not show whether they work', (t) => {
  for (const fields of [
    { jobIteration: 1 },
    { serviceLabels: { 'shoal.http.host': 'a.test', 'shoal.http.port': '3000' } },
    { spec: { networks: [{ target: 'host' }] } },
    { spec: { container: { capabilityAdd: ['CAP_NET_ADMIN'] } } },
    { spec: { container: { labels: { 'shoal.privileged': 'true' } } } },
  ]) {
    t.is(problemOf(['80/tcp'], ['3000/tcp'], [], fields), undefined);
  }
  t.is(problemOf(['80/tcp', '80/sctp'], ['3000/tcp']), undefined);
});
