import test from 'ava';
import {
  checkedPorts,
  type Evidence,
  withProbe,
} from '../../../../agent/cluster/task/health-diagnosis.ts';

for (const [command, ports] of [
  ['curl -f http://localhost:8080/health || exit 1', [8080]],
  ['curl -f http://localhost/404', [80]],
  ['curl -fk https://127.0.0.1', [443]],
  ['wget -q --spider localhost', [80]],
  ['nc -z localhost 5432', [5432]],
  ['echo > /dev/tcp/127.0.0.1/9000', [9000]],
  ['pg_isready -h 127.0.0.1 -p 5433', [5433]],
  ['mysqladmin ping -h localhost -p1234', []],
  ['curl -f http://localhost:$PORT/', []],
  ['curl -f http://api:8080/', []],
] as const) {
  test(`checkedPorts() finds [${ports}] in ${command}`, (t) => {
    t.deepEqual(checkedPorts(['CMD-SHELL', command]), [...ports]);
  });
}

type Situation = Readonly<{
  port?: number;
  output?: string;
  open?: readonly number[];
  served?: readonly number[];
  startPeriodS?: number;
  isUnhealthy?: boolean;
}>;

/** Returns the diagnosis after a probe has failed every 10 s for `seconds`. */
function diagnosisAfter(seconds: number, situation: Situation) {
  const { port = 80, output = '', open = [80], served = [80] } = situation;
  const { startPeriodS = 0, isUnhealthy = true } = situation;
  const ports = (list: readonly number[]) => new Set(list.map((one) => `${one}/tcp`));
  const probe = { output, isUnhealthy, loopback: ports([]), reachable: ports(open) };
  const check = {
    test: ['CMD', 'curl', `http://localhost:${port}/`],
    startPeriodNs: startPeriodS * 1e9,
  };
  let evidence: Evidence | undefined;
  for (let ranMs = 0; ranMs <= seconds * 1000; ranMs += 10_000)
    evidence = withProbe(evidence, { ...probe, ranMs, servicePorts: ports(served) }, check);
  return evidence?.diagnosis;
}

const NOT_FOUND = 'curl: (22) The requested URL returned error: 404';

for (const [title, situation, code] of [
  ['a wrong port', { port: 8080 }, 'check-port-closed'],
  ["curl's 404", { output: NOT_FOUND }, 'check-rejected'],
  ["BusyBox's 404", { output: 'wget: server returned error: HTTP/1.1 404 Not' }, 'check-rejected'],
  ["Python's 405", { output: 'urllib.error.HTTPError: HTTP Error 405: Not' }, 'check-rejected'],
] as const) {
  test(`${title} is named at the second probe, and is certain a minute after the start period`, (t) => {
    t.is(diagnosisAfter(0, situation), undefined);
    t.like(diagnosisAfter(50, situation), { code, isCertain: undefined });
    t.like(diagnosisAfter(60, situation), { code, isCertain: true });
    t.like(diagnosisAfter(650, { ...situation, startPeriodS: 600 }), { isCertain: undefined });
    t.like(diagnosisAfter(660, { ...situation, startPeriodS: 600 }), { isCertain: true });
    t.like(diagnosisAfter(900, { ...situation, isUnhealthy: false }), { isCertain: undefined });
  });
}

for (const [title, situation, code] of [
  ['an import that listens on no port', { open: [] }, 'check-fails'],
  ['a migration behind a 503', { output: NOT_FOUND.replace('404', '503') }, 'check-fails'],
  ['a 401', { output: NOT_FOUND.replace('404', '401') }, 'check-rejected'],
  ['a port for peers', { port: 9200, open: [9300], served: [9200, 9300] }, 'check-port-closed'],
  ['an unknown port', { port: 9200, open: [9300], served: [] }, 'check-port-closed'],
  ['localhost as ::1', { output: "wget: can't connect: Connection refused" }, 'check-refused'],
] as const) {
  test(`${title} never becomes certain`, (t) => {
    t.like(diagnosisAfter(3600, situation), { code, isCertain: undefined });
  });
}

test('withProbe() reports a process that has listened for five seconds while its check fails', (t) => {
  const none = new Set<string>();
  const probe = { output: '', isUnhealthy: false, loopback: none, servicePorts: none };
  let evidence: Evidence | undefined;
  const results = [false, false, true, true, true, false, true].map((isListening, at) => {
    const reachable = isListening ? new Set(['2380/tcp']) : none;
    const check = { test: ['CMD', 'false'], startPeriodNs: 0 };
    evidence = withProbe(evidence, { ...probe, reachable, ranMs: at * 3_000 }, check);
    return evidence.listensUnhealthy;
  });
  t.deepEqual(results, [false, false, false, false, true, false, false]);
});
