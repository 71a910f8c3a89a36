// Tests the trial of a new version through the statuses that a task's runner reports.
import test from 'ava';
import {
  type CheckResult,
  type PortCheck,
  parseHead,
} from '../../../../agent/cluster/task/port-check.ts';
import { TaskRunner } from '../../../../agent/cluster/task/runner.ts';
import { TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { servingOf } from '../../../../shared/model/serving/serving.ts';
import { settle } from '../../../support/manual-clock.ts';
import { setUp, wanted } from './runner-set-up.ts';

type Fields = NonNullable<Parameters<typeof wanted>[0]>;

const COMPOSE = { 'shoal.lifecycle': 'compose' };
const ROUTED = { serviceLabels: { 'shoal.http.host': 'shop.test', 'shoal.http.port': '8000' } };
const PUBLISHED = { serviceLabels: COMPOSE, ports: [{ targetPort: 8000, publishedPort: 81 }] };
const ON_TRIAL = { predecessor: { ports: [8000] }, trial: { workingPorts: [8000] } };
const withCheck = (...test: string[]) => ({
  spec: { container: { image: 'web:1', healthcheck: { test, intervalNs: 1e9 } } },
});
const head = (status: number, location = '') => ({ status, location });

function start(fields: Fields, status: number, { isAlone = false, open = ['8000/tcp'] } = {}) {
  const { deps, clock, listening, reports } = setUp();
  for (const port of open) listening.add(port);
  const site = { respond: (_path: string): CheckResult => head(status) };
  const requests: PortCheck[] = [];
  const checkPort = async (_pid: number, check: PortCheck) => {
    if (check.request === undefined) return 'closed';
    requests.push(check);
    return site.respond(check.request.path);
  };
  const task = wanted(fields);
  const runner = new TaskRunner(
    { ...deps, checkPort, hasBackend: () => !isAlone },
    task,
    undefined,
  );
  const run = async (seconds: number) => {
    await settle();
    await clock.advance(seconds * 1_000);
    const status = reports.at(-1);
    return `${servingOf({ ...task, status })}${status?.healthy ? ', ready' : ''}`;
  };
  return { site, requests, reports, listening, runner, run };
}

for (const [title, fields] of [
  ['a route', ROUTED],
  ['a route and a health check', { ...ROUTED, ...withCheck('CMD', 'true') }],
  ['a published port', PUBLISHED],
] as const satisfies [string, Fields][]) {
  test(`a task with ${title} is not ready while it returns 500 on trial`, async (t) => {
    const { site, reports, run } = start({ ...fields, ...ON_TRIAL } as Fields, 500);
    t.is(await run(200), 'failing');
    t.false(reports.some(({ healthy }) => healthy));
    t.regex(reports.at(-1)?.message ?? '', /returns status 500 for GET \/ on port 8000, where/);
    site.respond = () => head(404);
    t.is(await run(10), 'serving, ready');
    const listeners = { ports: [8000], unresponsive: false, working: { ports: [8000] } };
    t.deepEqual(reports.at(-1)?.listeners, listeners);
  });

  test(`a first task with ${title} is ready despite errors, and records when it works`, async (t) => {
    const { site, reports, run } = start(fields as Fields, 500);
    t.is(await run(5), 'serving, ready');
    t.is(reports.at(-1)?.listeners?.working, undefined);
    site.respond = () => head(200);
    await run(10);
    t.deepEqual(reports.at(-1)?.listeners?.working, { ports: [8000] });
  });
}

test('a routed task that works gets one request', async (t) => {
  const { requests, run } = start({ ...ROUTED, ...ON_TRIAL }, 200);
  t.is(await run(600), 'serving, ready');
  t.is(requests.length, 1);
});

test('the only task of a service gets traffic after 20 s of errors, and is probed further', async (t) => {
  const { site, run } = start({ ...ROUTED, ...ON_TRIAL }, 500, { isAlone: true });
  t.deepEqual([await run(19), await run(3)], ['failing', 'failing, ready']);
  site.respond = () => head(200);
  t.is(await run(2), 'serving, ready');
});

test('status 503 ends a trial after 20 s', async (t) => {
  const { run } = start({ ...ROUTED, ...ON_TRIAL }, 503);
  t.deepEqual([await run(19), await run(3)], ['failing', 'serving, ready']);
});

test('a healthy task that sends no response fails its trial', async (t) => {
  const { site, reports, run } = start({ ...ROUTED, ...ON_TRIAL, ...withCheck('CMD', 'true') }, 0);
  site.respond = () => 'failed';
  t.is(await run(100), 'starting');
  t.regex(
    reports.at(-1)?.message ?? '',
    /does not respond to GET \/ on port 8000, as the previous/,
  );
});

for (const [location, state] of [
  ['/login', 'failing'],
  ['https://shop.test/login', 'failing'],
  ['https://shop.test.example/login', 'serving, ready'],
] as const)
  test(`a task that redirects to ${location} and fails there is ${state}`, async (t) => {
    const { site, run } = start({ ...ROUTED, ...ON_TRIAL }, 0);
    site.respond = (path) => (path === '/' ? head(302, location) : head(500));
    t.is(await run(5), state);
  });

test('a server that moves from a working port is tried on its new one', async (t) => {
  const ports = [{ targetPort: 3000, publishedPort: 81 }];
  const { run } = start({ ...PUBLISHED, ...ON_TRIAL, ports }, 500, { open: ['3000/tcp'] });
  t.is(await run(5), 'failing');
});

test('a task is not ready until it opens a target, if the previous version did', async (t) => {
  const ports = [{ targetPort: 7001, publishedPort: 81 }];
  const fields = { ports, trial: { hasOpenTarget: true } };
  const { listening, run } = start(fields, 200, { open: ['7000/tcp'] });
  t.is(await run(60), 'starting');
  listening.add('7001/tcp');
  t.is(await run(5), 'serving, ready');
});

test('a task that has been ready is not tried again', async (t) => {
  const status = { state: TaskState.ASSIGNED, readyAtMs: 1 };
  t.is(await start({ ...ROUTED, ...ON_TRIAL, status }, 500).run(1), 'serving, ready');
});

const label = (value: string) => ({ serviceLabels: { ...COMPOSE, 'shoal.port-probe': value } });

for (const [title, fields, open, expected] of [
  ['a web port', { probeHost: 'shop.test' }, 8000, ['shop.test/']],
  ['a web port with a path', label('/up'), 8000, ['localhost/up']],
  ['a web port without probes', label('false'), 8000, []],
  ['a disabled health check', withCheck('NONE'), 8000, []],
  ["Swarm's life cycle", { serviceLabels: {} }, 8000, []],
  ['the port of a database', {}, 5432, []],
] as const)
  test(`a task without a route and with ${title} gets the requests [${expected}]`, async (t) => {
    const task = { ...PUBLISHED, ...fields } as Fields;
    const { requests, run } = start(task, 200, { open: [`${open}/tcp`] });
    await run(600);
    t.deepEqual(
      requests.map(({ request }) => `${request?.host}${request?.path}`),
      [...expected],
    );
  });

test('a port with another protocol gets only one request', async (t) => {
  const { site, requests, run } = start(PUBLISHED, 0);
  site.respond = () => 'responded';
  await run(600);
  t.is(requests.length, 1);
});

test('a task reports an awaited port, however late it opens', async (t) => {
  const { runner, listening, reports, run } = start(ROUTED, 200);
  await run(1_000);
  runner.update(wanted({ ...ROUTED, awaitedPorts: { ports: [40_000] } }));
  t.is(await run(1), 'serving, ready');
  t.regex(reports.at(-1)?.err ?? '', /uses port 40000, but the container listens on port 8000/);
  listening.add('40000/tcp');
  await run(1);
  t.like(reports.at(-1), { err: '', listeners: { ports: [8000, 40_000] } });
});

for (const [text, isComplete, expected] of [
  ['HTTP/1.1 302 Found\r\nLocation: /a\r\n\r\nlocation: /b', false, head(302, '/a')],
  ['HTTP/1.0 500\n\n', false, head(500)],
  ['HTTP/1.1 103 Early Hints\r\n\r\n', false, undefined],
  ['HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\n\r\n', false, head(200)],
  ['HT', false, undefined],
  ['HTTP/1.1 200 OK\r\n', false, undefined],
  ['HTTP/1.1 200 OK\r\n', true, head(200)],
  ['HTTP/x\r\n\r\n', false, 'responded'],
  ['+PONG', false, 'responded'],
  ['', true, 'closed'],
] as const)
  test(`parseHead() reads ${JSON.stringify(text)}${isComplete ? ' at the end' : ''}`, (t) => {
    t.deepEqual(parseHead(text, isComplete), expected);
  });
