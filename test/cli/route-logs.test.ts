// Runs `shoal route logs` against the API with the real control plane and the logs of two nodes.

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { Engine } from '../../cli/engine/io/engine.ts';
import { accessLine } from '../../cli/output/access-lines.ts';
import { ref } from '../../docs/generate/openapi/schema.ts';
import { updateAction } from '../../manager/store/tables.ts';
import { SOCKET_CALLER } from '../../shared/access/caller.ts';
import { loggingNode } from '../agent/api/access-log/fixture.ts';
import { violations } from '../docs/generate/openapi/violations.ts';
import { CLI } from '../support/cli.ts';
import { EngineHost } from '../support/engine-host.ts';
import { http } from '../support/engine-http.ts';

const START_MS = Date.parse('2026-01-02T03:04:05Z');

async function twoNodes(t: ExecutionContext) {
  const host = await EngineHost.start();
  t.teardown(() => host.close());
  await host.writer.write(
    Array.from(host.store.all('node'), (node) =>
      updateAction('node', {
        ...node,
        description: node.description && { ...node.description, imagePort: 7947 },
      }),
    ),
  );
  const [own, far] = [loggingNode(t), loggingNode(t)];
  Object.assign(host.accessLogs, { own: own.log, far: far.log });
  own.request('/a', { service: 'web', atMs: START_MS, query: 'token=v' });
  far.request('/b', { service: 'web', atMs: START_MS + 1000, status: 502 });
  own.request('/c\n\x1b[2J', { atMs: START_MS + 2000, status: 404 });
  const address = `unix://${host.socketPath}`;
  const shoal = (...args: string[]) =>
    promisify(execFile)(process.execPath, [CLI, '--host', address, ...args]);
  return { host, own, far, shoal, engine: new Engine(address) };
}

test('route logs merges the nodes by time, as text or JSON', async (t) => {
  const { shoal } = await twoNodes(t);
  const { stdout, stderr } = await shoal('route', 'logs');
  t.deepEqual(stdout.split('\n'), [
    '2026-01-02T03:04:05.000Z h1 web 192.0.2.7 GET http://a.test/a?token=*** 200 120B 3ms',
    '2026-01-02T03:04:06.000Z h2 web 192.0.2.7 GET http://a.test/b 502 120B 3ms',
    '2026-01-02T03:04:07.000Z h1 - 192.0.2.7 GET http://a.test/c%0A%1B[2J 404 120B 3ms',
    '',
  ]);
  t.regex(stderr, /the access log is off: .* "shoal route proxy update --access-log yes"/);
  t.regex(
    (await shoal('route', 'proxy', 'update', '--access-log', 'yes')).stdout,
    /Access log: +yes/,
  );
  const json = await shoal('route', 'logs', '--filter', 'status=5xx', '--format', 'json');
  t.is(json.stderr, '');
  t.like(JSON.parse(json.stdout), { Node: 'h2', Path: '/b', Status: 502 });
  t.deepEqual(violations(ref('AccessLogLine'), JSON.parse(json.stdout)), []);
});

test('route logs prints what it can read, and fails if a node is missing', async (t) => {
  const { host, shoal } = await twoNodes(t);
  host.accessLogs.far = {
    async *read() {
      yield [];
      throw new Error('the disk failed');
    },
  };
  const failure = await t.throwsAsync<Error & { stdout: string }>(shoal('route', 'logs'), {
    code: 1,
    message: /cannot read the access log of node h2: the disk failed/,
  });
  t.regex(failure.stdout, /\/a.*\n.*\/c/);
});

test('a user with a scope reads only the requests of its existing services', async (t) => {
  const { host, engine, own, far } = await twoNodes(t);
  const create = async (Name: string) => {
    const spec = {
      Name,
      Mode: { Replicated: { Replicas: 0 } },
      TaskTemplate: { ContainerSpec: { Image: 'web:1' } },
    };
    return (await engine.post<{ ID: string }>('/services/create', spec)).ID;
  };
  const [shop, blog] = [await create('shop_web'), await create('blog')];
  for (const node of [own, far]) {
    node.request('/mine', { service: shop });
    node.request('/theirs', { service: blog });
  }
  const pathsFor = async (prefix: string) => {
    host.accessLogReader = {
      ...SOCKET_CALLER,
      role: 'viewer',
      scope: [{ prefixes: [prefix], labels: [] }],
    };
    return `${(await http(host.socketPath, 'GET', '/routes/logs')).body}`.match(
      /(?<="Path":")[^"]+/g,
    );
  };
  t.deepEqual(await pathsFor('shop_'), ['/mine', '/mine']);
  t.is(await pathsFor('nothing_'), null);
});

test('filters, times and tail select requests, and invalid ones are rejected', async (t) => {
  const { host } = await twoNodes(t);
  const select = async (query: string, filters = {}) => {
    const target = `/routes/logs?${query}&filters=${encodeURIComponent(JSON.stringify(filters))}`;
    const { status, body } = await http(host.socketPath, 'GET', target);
    return status === 200
      ? Array.from(`${body}`.matchAll(/"Path":"\/(.)/g), ([, name]) => name).join('')
      : status;
  };
  for (const [query, filters, expected] of [
    ['tail=2', {}, 'bc'],
    ['tail=0', {}, ''],
    ['tail=1', { status: ['200'] }, 'a'],
    ['since=2026-01-02T03:04:06Z', {}, 'bc'],
    ['until=2026-01-02T03:04:06Z', {}, 'ab'],
    ['', { status: ['4xx', '502'] }, 'bc'],
    ['', { service: ['web'], node: ['h1'] }, 'a'],
    ['', { host: ['A.test'], method: ['get'], path: ['/b'] }, 'b'],
    ['', { host: ['*.test'], client: ['192.0.2.0/24'] }, 'abc'],
    ['', { client: ['192.0.2.8', '2001:db8::1'] }, ''],
    ['', { node: ['h9'] }, 404],
    ['', { status: ['5'] }, 400],
    ['', { client: ['ann'] }, 400],
    ['', { path: ['b'] }, 400],
    ['', { color: ['red'] }, 400],
    ['tail=10001', {}, 400],
    ['since=yesterday', {}, 400],
    ['follow=1&until=1m', {}, 400],
  ] as const) {
    t.is(await select(query, filters), expected, `${query} ${JSON.stringify(filters)}`);
  }
});

test('the settings reject an unusable log driver, and a token that every user could read', async (t) => {
  const { engine } = await twoNodes(t);
  for (const [AccessLogDriver, AccessLogOptions, message] of [
    ['json-file', {}, /log driver "json-file" is not supported: use one of /],
    ['', { tag: 'x' }, /log options need a log driver/],
    ['gelf', {}, /gelf-address is a required parameter/],
    ['awslogs', {}, /needs awslogs-group/],
    ['syslog', { color: 'red' }, /unknown log opt 'color'/],
    ['splunk', { 'splunk-token': 'hunter2' }, /set splunk-token in "log-opts" on the hosts$/],
  ] as const) {
    await t.throwsAsync(engine.post('/cluster/ingress', { AccessLogDriver, AccessLogOptions }), {
      message,
    });
  }
});

test('accessLine() shows the reason of a failure, and no control characters', (t) => {
  t.is(
    accessLine({ Time: '2026-01-02T03:04:05.000000000Z', Node: 'h\x1b1', Error: 'it failed' }),
    '2026-01-02T03:04:05.000Z h?1 - - - - - - - "it failed"',
  );
});
