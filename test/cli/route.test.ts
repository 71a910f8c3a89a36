// Runs `shoal route ls` against the API with the real control plane.

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import anyTest, { type TestFn } from 'ava';
import { Engine } from '../../cli/engine/io/engine.ts';
import { routeRows } from '../../cli/output/route-rows.ts';
import { createAction } from '../../manager/store/tables.ts';
import type { RoutesJson } from '../../shared/docker/api/routes.ts';
import { RouteCertificate } from '../../shared/gen/shoal/v1/objects.ts';
import { CLI } from '../support/cli.ts';
import { EngineHost } from '../support/engine-host.ts';
import { abandonedRequests, measuredTraffic, routeSample } from '../support/traffic.ts';

const test = anyTest as TestFn<{ host: EngineHost; engine: Engine }>;

const shoal = ({ socketPath }: EngineHost, ...args: string[]) =>
  promisify(execFile)(process.execPath, [CLI, '--host', `unix://${socketPath}`, ...args]);

test.before(async (t) => {
  const host = await EngineHost.start();
  const engine = new Engine(`unix://${host.socketPath}`);
  t.context = { host, engine };
  const create = (Name: string, Labels: object) =>
    engine.post<{ ID: string }>('/services/create', {
      Name,
      Labels,
      Mode: { Replicated: { Replicas: 0 } },
      TaskTemplate: { ContainerSpec: { Image: 'web:1' } },
    });
  await create('plain', {});
  await create('api', { 'shoal.http.host': '*.api.test', 'shoal.http.path': '/v1' });
  await create('old', {
    'shoal.http.host': 'zoo.test',
    'shoal.http.redirect-to': 'https://shop.test',
  });
  const { ID: serviceId } = await create('web', { 'shoal.http.host': 'shop.test,www.shop.test' });
  const acme = { source: 'acme', notAfterMs: Date.now() + 60.5 * 86_400_000 };
  const records = [
    { id: 'shop.test', acme },
    { id: 'www.shop.test', failure: { message: 'no such \x1b[2Jhost' } },
  ];
  await host.writer.write(
    records.map((each) => createAction('certificate', RouteCertificate.fromPartial(each))),
  );
  const routes = [
    routeSample(
      {
        serviceId,
        requests: 120,
        errors: 3,
        abandoned: abandonedRequests(30, 2_000),
        queue: { waiting: 7, rejected: 3, isSaturated: true },
      },
      2,
    ),
  ];
  host.traffic = await measuredTraffic(host.store, 'other', routes);
});
test.after.always((t) => t.context.host?.close());

test('route ls prints a table, and the problems as warnings', async (t) => {
  const { stdout, stderr } = await shoal(t.context.host, 'route', 'ls');
  t.deepEqual(
    stdout
      .trimEnd()
      .split('\n')
      .map((line) => line.split(/ {2,}/).join('|')),
    [
      'ROUTE|SERVICE|READY|CERTIFICATE|REQ/S|ERRORS|P50|P95|ABANDONED|WAITING|REJECTED',
      '*.api.test/v1|api:80|0/0|none|0|-|-|-|-|-|-',
      'shop.test|web:80|0/0|acme, 60 days left|150|2.5%|1.5 ms|1.9 ms|20%|7|2%',
      ' \\_ www.shop.test|none, error',
      'zoo.test|old -> https://shop.test|none',
    ],
  );
  t.regex(stderr, /certificate of www\.shop\.test: no such .*\n.*proxy on \S+: the proxy has not/);
  t.false(stderr.includes('\x1b'));
});

test('route ls --quiet prints the addresses that match a filter', async (t) => {
  const { host } = t.context;
  const { stdout } = await shoal(host, 'route', 'ls', '-q', '--filter', 'service=web');
  t.is(stdout, 'shop.test\nwww.shop.test\n');
  await t.throwsAsync(shoal(host, 'route', 'ls', '--filter', 'web'), {
    message: /expected service=NAME/,
  });
});

test('the host filter finds wildcard routes, and an unknown filter is an error', async (t) => {
  const list = async (filters: object) => {
    const query = encodeURIComponent(JSON.stringify(filters));
    const { Routes } = await t.context.engine.get<RoutesJson>(`/routes?filters=${query}`);
    return Routes.map(({ ServiceName }) => ServiceName);
  };
  t.deepEqual(await list({ host: ['EU.api.test'] }), ['api']);
  t.deepEqual(await list({ host: ['a.eu.api.test', 'www.shop.test'] }), ['web']);
  t.deepEqual(await list({ host: ['shop.test'], service: ['api'] }), []);
  await t.throwsAsync(list({ port: ['80'] }), { message: /invalid filter 'port'/ });
});

test('a canary has its own row, and unknown traffic is not shown as zero', async (t) => {
  const { Routes } = await t.context.engine.get<RoutesJson>('/routes');
  const { rows } = routeRows(
    Routes.map((route) => ({ ...route, Canary: { Share: 0.1 } })),
    0,
  );
  t.deepEqual(rows[1], [' \\_ canary (10%)', '', '', '', ...Array(7).fill('-')]);
});
