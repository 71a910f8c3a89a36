// Tests `GET /cluster/usage-history` against the API on a real socket.

import anyTest, { type TestFn } from 'ava';
import { Engine } from '../../../../cli/engine/io/engine.ts';
import { OPERATIONS } from '../../../../docs/generate/openapi/document.ts';
import { SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import type { UsageHistoryJson } from '../../../../shared/docker/api/advice.ts';
import { MIB } from '../../../../shared/docker/units.ts';
import { violations } from '../../../docs/generate/openapi/violations.ts';
import { EngineHost } from '../../../support/engine-host.ts';

const HOUR_MS = 3_600_000;
const test = anyTest as TestFn<{
  host: EngineHost;
  id: string;
  read(query: string): Promise<UsageHistoryJson>;
}>;

test.beforeEach(async (t) => {
  const host = await EngineHost.start();
  const engine = new Engine(`unix://${host.socketPath}`);
  const { ID: id } = await engine.post<{ ID: string }>('/services/create', {
    Name: 'shop_web',
    TaskTemplate: { ContainerSpec: { Image: 'web:1' } },
  });
  const nowMs = Date.now();
  const { own, far } = host.history;
  for (const history of [own, far]) {
    history.addHost({ cores: 2, memoryBytes: 900 * MIB }, 4 * HOUR_MS, nowMs);
    history.addTask(id, { cores: 0.1, memoryBytes: 100 * MIB }, 4 * HOUR_MS, nowMs);
  }
  own.addStart(id, { version: 1, atMs: nowMs - 4 * HOUR_MS }, nowMs);
  own.addOomKill(id, nowMs - 3 * HOUR_MS);
  far.addStart(id, { version: 2, atMs: nowMs - 2 * HOUR_MS }, nowMs);
  own.addStart(id, { version: 2, atMs: nowMs - HOUR_MS }, nowMs);
  t.context = { host, id, read: (query) => engine.get(`/cluster/usage-history?${query}`) };
});
test.afterEach.always((t) => t.context.host?.close());

const marksOf = ({ Marks }: UsageHistoryJson) =>
  Marks.map(({ Kind, ServiceID }) => [Kind, ServiceID]);

test("a service's history is the sum over the nodes, and marks each release once", async (t) => {
  const { id, read } = t.context;
  for (const range of ['day', 'week']) {
    const history = await read(`service=shop_web&range=${range}`);
    t.deepEqual(
      [history.CPU[0], history.CPU.at(-1), history.MemoryBytes.at(-1)],
      [null, 0.2, 200 * MIB],
    );
    t.deepEqual(marksOf(history), [
      ['oom-kill', id],
      ['release', id],
    ]);
    t.deepEqual(history.Warnings, []);
    const schema = OPERATIONS.get('GET /cluster/usage-history')?.responses[200]?.schema ?? {};
    t.deepEqual(violations(schema, history), []);
  }
});

test('the history names a node whose part is missing', async (t) => {
  const { host, read } = t.context;
  host.history.far.read = () => {
    throw new Error('failed');
  };
  const Warnings = ['The usage on h2 is missing: the node responded with status 500'];
  const history = await read('service=shop_web');
  t.deepEqual([history.CPU.at(-1), history.Warnings], [0.1, Warnings]);
  const node = await read('node=h2');
  t.deepEqual([new Set(node.CPU), node.Warnings], [new Set([null]), Warnings]);
});

test("a node's history reveals no service outside of the caller's scope", async (t) => {
  const { host, id, read } = t.context;
  t.deepEqual(marksOf(await read('node=h1')), [
    ['oom-kill', id],
    ['release', id],
  ]);
  host.usageReader = {
    ...SOCKET_CALLER,
    role: 'operator',
    scope: [{ prefixes: ['blog_'], labels: [] }],
  };
  const history = await read('node=h1');
  t.deepEqual([history.CPU.at(-1), marksOf(history)], [2, [['oom-kill', undefined]]]);
  await t.throwsAsync(read('service=shop_web'), { message: /outside of the scope/ });
});

test('invalid parameters are rejected', async (t) => {
  const { read } = t.context;
  for (const query of [
    '',
    'service=',
    'service=shop_web&node=h1',
    'node=h1&node=h2',
    'node=h1&range=year',
  ])
    await t.throwsAsync(read(query), { message: /invalid parameter/ }, query);
  await t.throwsAsync(read('node=nope'), { message: /not found/ });
});
