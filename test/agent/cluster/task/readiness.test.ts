import test, { type ExecutionContext } from 'ava';
import { expectedPorts } from '../../../../agent/cluster/task/listening.ts';
import type { CheckResult, PortCheck } from '../../../../agent/cluster/task/port-check.ts';
import { Readiness } from '../../../../agent/cluster/task/readiness.ts';
import { TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { reasonText } from '../../../../shared/reasons/text.ts';
import { ManualClock, settle } from '../../../support/manual-clock.ts';
import { taskFixture } from '../../../support/objects.ts';

type Fields = NonNullable<Parameters<typeof taskFixture>[0]>;

const routed = (labels: Record<string, string> = {}): Fields => ({
  serviceLabels: { 'shoal.http.host': 'shop.test', 'shoal.http.port': '8080', ...labels },
});
const after = (...ports: number[]): Fields => ({ predecessor: { ports } });

/** Starts a process that opens the ports in `open`, and handles its connections once `load` has been called. */
function start(
  t: ExecutionContext,
  fields: Fields,
  {
    open = [] as string[],
    exposed = [] as string[],
    ranMs = 0,
    hasOtherBackend = true,
    accepts = false,
  } = {},
) {
  const task = taskFixture({ networks: [{ addresses: ['10.0.1.2/24'] }], ...fields });
  const clock = new ManualClock();
  const stop = new AbortController();
  t.teardown(() => stop.abort());
  const loaded = Promise.withResolvers<CheckResult>();
  const seen = { isReady: false, checks: [] as PortCheck[], waits: [] as string[], changes: 0 };
  const readsAtMs: number[] = [];
  const readiness = new Readiness({
    task: () => task,
    expected: expectedPorts(task, exposed) ?? { ports: new Set(), arePublished: false },
    readPorts: async () => {
      readsAtMs.push(clock.monotonicMs());
      return new Set(open);
    },
    checkPort: (check, signal) => {
      seen.checks.push(check);
      return new Promise((resolve) => {
        signal.addEventListener('abort', () => resolve('failed'));
        void loaded.promise.then(resolve);
      });
    },
    clock,
    ranMs,
    signal: stop.signal,
    isAwaited: () => false,
    hasOtherBackend: () => hasOtherBackend,
    hasUnreadInput: async () => accepts === false,
    onWait: (wait) => seen.waits.push(typeof wait === 'string' ? wait : reasonText(wait)),
    onResponse: () => undefined,
    onChange: () => {
      seen.changes += 1;
    },
  });
  void readiness.wait().then(async () => {
    await readiness.watch();
    seen.isReady = true;
  });
  const load = (result: CheckResult = 'responded') => {
    loaded.resolve(result);
    return settle();
  };
  const run = async (seconds: number) => {
    await settle();
    await clock.advance(seconds * 1_000);
  };
  return { readiness, seen, open, load, run, readsAtMs };
}

test('a routed task is ready at its first response, and reports the wait', async (t) => {
  const { readiness, seen, load, run } = start(t, routed(), { open: ['8080/tcp'] });
  await run(20);
  t.like(seen, {
    isReady: false,
    waits: ['started', 'its container has up to 90 s to respond to GET / on port 8080'],
  });
  t.like(seen.checks[0], { address: '10.0.1.2', request: { host: 'shop.test', path: '/' } });
  await load();
  t.true(seen.isReady);
  t.deepEqual(readiness.listeners, { ports: [8080], unresponsive: false });
});

test('a routed task that closes its connections without a response is not ready', async (t) => {
  const { seen, load, run } = start(t, routed(), { open: ['8080/tcp'] });
  await load('closed');
  await run(20);
  t.false(seen.isReady);
  t.true(seen.checks.length < 30);
});

for (const [labels, path] of [
  [{ 'shoal.http.probe': '/up' }, '/up'],
  [{ 'shoal.http.probe': 'false' }, undefined],
  [{ 'shoal.http.protocol': 'h2c' }, '*'],
  [{ 'shoal.http.protocol': 'h2c', 'shoal.http.probe': 'false' }, undefined],
  [{ 'shoal.http.protocol': 'h2c', 'shoal.http.probe': '/up' }, '/up'],
] as const) {
  test(`a route with ${JSON.stringify(labels)} gets the request ${path}`, async (t) => {
    const { seen, load, run } = start(t, routed(labels), { open: ['8080/tcp'] });
    await run(1);
    t.deepEqual([seen.isReady, seen.checks.map(({ request }) => request?.path)], [false, [path]]);
    await load(path ? 'responded' : 'closed');
    t.true(seen.isReady);
  });
}

test('a task that does not respond is ready after 90 s, and reports a later response', async (t) => {
  const { readiness, seen, load, run } = start(t, routed(), { open: ['8080/tcp'] });
  await run(89);
  t.false(seen.isReady);
  await run(1);
  t.deepEqual([seen.isReady, readiness.listeners?.unresponsive], [true, true]);
  t.is(readiness.missingResponse?.code, 'not-responding');
  await load();
  t.deepEqual([seen.changes, readiness.listeners?.unresponsive], [1, false]);
  t.is(readiness.missingResponse, undefined);
});

test('the wait is short if the predecessor has never responded either', async (t) => {
  const predecessor = { ports: [8080], unresponsive: true };
  const { seen, run } = start(t, { ...routed(), predecessor }, { open: ['8080/tcp'] });
  await run(4);
  t.true(seen.isReady);
});

for (const [title, fields, ranMs] of [
  ['is old', {}, 100_000],
  ['was ready', { status: { state: TaskState.RUNNING, healthy: true } }, 5_000],
] as const) {
  test(`an adopted task that ${title} gets no probe`, async (t) => {
    const { seen, run } = start(t, { ...routed(), ...fields }, { open: ['8080/tcp'], ranMs });
    await run(0);
    t.like(seen, { isReady: true, checks: [], waits: [] });
  });
}

test('a task waits for the port of its predecessor, and then for an empty connection to be handled', async (t) => {
  const { seen, open, load, run } = start(t, after(8080));
  await run(60);
  t.is(seen.waits.at(-1), 'its container has up to 90 s to listen on port 8080');
  open.push('8080/tcp');
  await run(20);
  t.is(seen.waits.at(-1), 'its container has up to 90 s to handle a connection on port 8080');
  t.deepEqual([seen.isReady, seen.checks], [false, [{ address: '10.0.1.2', port: 8080 }]]);
  await load('closed');
  t.true(seen.isReady);
});

for (const [title, fields, options, seconds] of [
  ['a worker', {}, {}, 3],
  ['a version that no longer listens', after(8080), {}, 90],
  ['a version with another port', after(8080), { open: ['9000/tcp'] }, 0],
  ['a version that has moved to UDP', after(53), { open: ['53/udp'], exposed: ['53/udp'] }, 0],
  ['a task with only its management port', after(8080, 9090), { open: ['9090/tcp'] }, 30],
  ['a task that ignores its exposed port', after(81), { open: ['81/tcp'], exposed: ['80'] }, 0],
] as const) {
  test(`${title} is ready after ${seconds} s`, async (t) => {
    const copy = structuredClone(options) as Parameters<typeof start>[2];
    const { readiness, seen, load, run } = start(t, fields, copy);
    await load('closed');
    if (seconds > 0) {
      await run(seconds - 0.5);
      t.false(seen.isReady);
      await run(1);
    }
    t.deepEqual([seen.isReady, readiness.listeners?.unresponsive], [true, false]);
  });
}

const REQUIRED: Fields = { ...after(8080), mustRespond: true };

for (const ranMs of [0, 100_000]) {
  test(`a task that must respond is not ready until it listens (adopted after ${ranMs} ms)`, async (t) => {
    const { readiness, seen, open, load, run } = start(t, REQUIRED, { ranMs });
    await run(100);
    t.deepEqual([seen.isReady, readiness.listeners?.unresponsive], [false, true]);
    t.regex(seen.waits.at(-1) ?? '', /does not listen on port 8080, .* "healthcheck: {disable/);
    open.push('8080/tcp');
    await load('closed');
    await run(1);
    t.deepEqual([seen.isReady, readiness.isSilent], [true, false]);
  });
}

for (const [title, fields, exposed, isReady] of [
  ['no declared port', {}, [], false],
  ['both ports exposed', {}, ['8080', '9090'], false],
  ['only that port exposed', {}, ['9090'], true],
  ['that port published', { ports: [{ targetPort: 9090 }] }, [], true],
] as const satisfies [string, Fields, string[], boolean][]) {
  test(`one of two ports ${isReady ? 'suffices' : 'is too few'} for a task that must respond, with ${title}`, async (t) => {
    const task = { ...fields, ...after(8080, 9090), mustRespond: true };
    const { seen, load, run } = start(t, task, { open: ['9090/tcp'], exposed: [...exposed] });
    await load('closed');
    await run(100);
    t.is(seen.isReady, isReady);
  });
}

test('a task that must respond has to accept a connection, but not to close it', async (t) => {
  const hung = start(t, REQUIRED, { open: ['8080/tcp'] });
  const patient = start(t, REQUIRED, { open: ['8080/tcp'], accepts: true });
  for (const { run } of [hung, patient]) await run(100);
  t.deepEqual([hung.seen.isReady, patient.seen.isReady], [false, true]);
  t.regex(hung.seen.waits.at(-1) ?? '', /does not handle a connection on port 8080/);
  await hung.load('closed');
  await hung.run(1);
  t.true(hung.seen.isReady);
});

test('a task without routes gets no connection if it is the first or the only one', async (t) => {
  const first = start(t, {}, { open: ['8080/tcp'] });
  const only = start(t, after(8080), { open: ['8080/tcp'], hasOtherBackend: false });
  await settle();
  for (const { seen } of [first, only]) t.like(seen, { isReady: true, checks: [] });
});

test('a port that opens after the wait is recorded, unless the kernel has chosen it', async (t) => {
  const { readiness, seen, open, run } = start(t, {});
  await run(20);
  t.true(readiness.isSilent);
  open.push('8080/tcp', '41234/tcp');
  await run(3);
  t.deepEqual([readiness.isSilent, readiness.listeners?.ports, seen.changes], [false, [8080], 1]);
});

test('the ports of a listening task are read rarely and at whole seconds, until it is 90 s old', async (t) => {
  const { readiness, open, run, readsAtMs } = start(t, {}, { open: ['80/tcp'], ranMs: 300 });
  await run(89);
  open.push('9090/tcp');
  await run(600);
  t.deepEqual(readiness.listeners?.ports, [80, 9090]);
  t.true(readsAtMs.length < 25, `${readsAtMs.length} reads`);
  t.true(readsAtMs.every((atMs) => atMs % 1_000 === 0 && atMs <= 91_000));
});
