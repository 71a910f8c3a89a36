// Tests a host's metrics over its real socket, and checks that a real Prometheus can scrape and query them.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import anyTest, { type TestFn } from 'ava';
import { load } from 'js-yaml';
import { serveMetrics } from '../../../../agent/api/engine/io/metrics-server.ts';
import { managerMetrics } from '../../../../manager/api/control/reads/metrics.ts';
import { routeMetrics } from '../../../../manager/integrations/traffic/metrics.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { silentLog } from '../../../../shared/log.ts';
import { PROBLEM_KINDS } from '../../../../shared/problems/kinds.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { EngineHost } from '../../../support/engine-host.ts';
import { http, httpJson } from '../../../support/engine-http.ts';
import { freePort } from '../../../support/ports.ts';
import { TEST_CACHE } from '../../../support/programs.ts';
import { storeProblem } from '../../../support/stored-problems.ts';
import { measuredTraffic, routeSample } from '../../../support/traffic.ts';

const MONITORING = resolve('deploy/monitoring');
const TOOLS = join(TEST_CACHE, 'prometheus/usr/bin');

const test = anyTest as TestFn<{ host: EngineHost; port: number }>;
let prometheus: ChildProcess | undefined;
let stopServing: (() => Promise<void>) | undefined;

test.before(async (t) => {
  const port = await freePort();
  const host = await EngineHost.start();
  stopServing = await serveMetrics(host.dispatch, { address: '127.0.0.1', port }, silentLog);
  t.context = { host, port };
  await httpJson(host.socketPath, 'POST', '/services/create', {
    Name: 'shop',
    Labels: { 'shoal.http.host': 'shop.test' },
    Mode: { Replicated: { Replicas: 0 } },
    TaskTemplate: { ContainerSpec: { Image: 'web:1' } },
  });
  const serviceId = host.store.byName('service', 'shop')?.id ?? '';
  const traffic = await measuredTraffic(host.store, host.self.id, [
    routeSample(
      {
        serviceId,
        requests: 9,
        errors: 1,
        concurrent: 2,
        queue: { waiting: 3, rejected: 1, isSaturated: false },
      },
      15,
    ),
    routeSample({ serviceId, requests: 1, canary: true }, 500),
  ]);
  host.managerMetrics = () => [
    ...managerMetrics(host.store, host.consensus.status(), { wallMs: Date.now(), monotonicMs: 0 }),
    ...routeMetrics(host.store, traffic),
  ];
  const labels = { 'com.docker.swarm.service.name': 'web', 'my"label': 'not shown' };
  host.runtime.add(containerConfig('', { name: 'web.1.abc', labels }));
});
test.after.always(async (t) => {
  if (prometheus?.exitCode === null) {
    const ended = new Promise((resolve) => prometheus?.once('exit', resolve));
    prometheus.kill('SIGKILL');
    await ended;
  }
  await stopServing?.();
  await t.context.host?.close();
});

test('the metrics cover the host, its containers and its manager', async (t) => {
  const { body, headers } = await http(t.context.host.socketPath, 'GET', '/metrics');
  t.regex(String(headers['content-type']), /^text\/plain; version=0.0.4/);
  t.regex(body, /^engine_daemon_container_states_containers\{state="running"\} 1$/m);
  t.regex(body, /^swarm_node_manager 1$/m);
  t.regex(body, /^swarm_manager_nodes\{state="ready"\} \d$/m);
  t.regex(
    body,
    /^container_memory_usage_bytes\{id="\/docker\/[0-9a-f]+",name="web.1.abc",image="[^"]+",container_label_com_docker_swarm_service_name="web"\} \d+$/m,
  );
  t.notRegex(body, /not shown/);
  const { stderr } = spawnSync(`${TOOLS}/promtool`, ['check', 'metrics'], {
    input: body,
    encoding: 'utf8',
  });
  // Ignore lint warnings about Docker's metric names, which existing dashboards depend on.
  const complaints = stderr
    .split('\n')
    .filter((line) => !/^(swarm_manager_\w+_total .*)?$/.test(line));
  t.deepEqual(complaints, []);
});

test('a route has counters and a cumulative histogram', async (t) => {
  const { body } = await http(t.context.host.socketPath, 'GET', '/metrics');
  const values = (name: string) =>
    body
      .split('\n')
      .filter((line) => line.startsWith(`shoal_http_${name}{service="shop",`))
      .map((line) => Number(line.split(' ').at(-1)));
  t.deepEqual(values('requests_total'), [200]);
  t.deepEqual(values('errors_total'), [20]);
  t.deepEqual([values('queue_waiting'), values('queue_rejected_total')], [[3], [20]]);
  t.deepEqual(values('in_progress_seconds_total'), [40]);
  t.deepEqual(values('response_duration_seconds_bucket'), [0, 180, 180, 180, 200, 200, 200, 200]);
  t.deepEqual(values('response_duration_seconds_count'), [200]);
  t.regex(body, /^# TYPE shoal_http_response_duration_seconds histogram$/m);
  t.regex(body, /^shoal_http_proxies_failing 1$/m);
});

test('a second process that serves metrics at the same address fails with an error', async (t) => {
  const { host, port } = t.context;
  await t.throwsAsync(serveMetrics(host.dispatch, { address: '127.0.0.1', port }, silentLog), {
    message: /cannot serve metrics on 127.0.0.1, port \d+: .*EADDRINUSE/,
  });
});

test('/healthz succeeds, and /readyz succeeds when the manager has a leader', async (t) => {
  const { socketPath } = t.context.host;
  t.is((await http(socketPath, 'GET', '/healthz')).body, 'ok\n');
  t.is((await http(socketPath, 'GET', '/readyz')).status, 200);
});

test.serial('/readyz fails on both listeners during a planned reboot', async (t) => {
  const { host, port } = t.context;
  const before = host.localStatus;
  t.teardown(() => {
    host.localStatus = before;
  });
  host.localStatus = { ...before, servingProblem: 'the node is being rebooted' };
  const { status, body } = await http(host.socketPath, 'GET', '/readyz');
  t.deepEqual([status, body], [503, 'not ready: the node is being rebooted\n']);
  t.is((await fetch(`http://127.0.0.1:${port}/readyz`)).status, 503);
});

test.serial('without a leader, /readyz of a manager depends only on its visitors', async (t) => {
  const { host } = t.context;
  const { observer } = host;
  t.teardown(() => {
    host.observer = observer;
    host.consensus.barrierError = undefined;
  });
  const readiness = async () => (await http(host.socketPath, 'GET', '/readyz')).body;
  host.consensus.barrierError = new ShoalError('unavailable', 'no leader');
  t.regex(await readiness(), /^not ready/, 'the node has a session through another manager');
  host.observer = { ...observer, isLeaderless: true };
  t.is(await readiness(), 'ok\n');
  host.observer = { ...host.observer, visitorProblem: async () => 'no task' };
  t.is(await readiness(), 'not ready: no task\n');
});

test('Prometheus scrapes the metrics, and every dashboard and alert query returns data', async (t) => {
  const folder = join(t.context.host.folder, 'prometheus');
  mkdirSync(folder);
  const config = readFileSync(join(MONITORING, 'prometheus.yml'), 'utf8')
    .replace('127.0.0.1:9323', `127.0.0.1:${t.context.port}`)
    .replace('alerts.yml', join(MONITORING, 'alerts.yml'))
    .replace('15s', '500ms');
  writeFileSync(join(folder, 'prometheus.yml'), config);
  const port = await freePort();
  prometheus = spawn(
    `${TOOLS}/prometheus`,
    [
      `--config.file=${folder}/prometheus.yml`,
      `--storage.tsdb.path=${folder}/data`,
      `--web.listen-address=127.0.0.1:${port}`,
    ],
    { stdio: 'ignore' },
  );
  const ask = async (expression: string, time = '') => {
    const query = new URLSearchParams({ query: expression, ...(time !== '' && { time }) });
    const answer = await fetch(`http://127.0.0.1:${port}/api/v1/query?${query}`);
    return (await answer.json()) as {
      status: string;
      error?: string;
      data: { result: { value: [number, string] }[] };
    };
  };
  // A scrape times out after one interval, and Prometheus then marks every series as stale. The queries therefore run
  // at the time of a successful scrape that has a predecessor.
  const twice = 'timestamp(shoal_raft_term) and count_over_time(shoal_raft_term[1m]) > 1';
  let scrapedAt: string | undefined;
  while (scrapedAt === undefined) {
    await delay(100);
    scrapedAt = (await ask(twice).catch(() => undefined))?.data?.result[0]?.value[1];
  }
  const dashboard = JSON.parse(
    readFileSync(join(MONITORING, 'grafana-dashboard.json'), 'utf8'),
  ) as { panels: { title: string; targets?: { expr: string }[] }[] };
  const queries = dashboard.panels.flatMap(({ title, targets = [] }) =>
    targets.map(({ expr }) => ({ title, expr: expr.replaceAll('$__rate_interval', '1m') })),
  );
  t.true(queries.length > 15);
  // These panels can be empty, because this cluster has no missing tasks and no autoscaled services.
  const mayBeEmpty = /Missing|autoscaled services|relative to target/;
  for (const { title, expr } of queries) {
    const { status, error, data } = await ask(expr, scrapedAt);
    t.is(status, 'success', `${title}: ${error}`);
    if (!mayBeEmpty.test(title)) t.not(data.result.length, 0, title);
  }
  const rules = load(readFileSync(join(MONITORING, 'alerts.yml'), 'utf8')) as {
    groups: { rules: { alert: string; expr: string }[] }[];
  };
  for (const { alert, expr } of rules.groups.flatMap((group) => group.rules)) {
    t.is((await ask(expr)).status, 'success', alert);
  }
});

test('the Prometheus rules select the problems of the metric, and cover every kind', async (t) => {
  const { host } = t.context;
  const end = await storeProblem(host, 'node-down', { id: 'n2', name: 'h2' }, 'no heartbeat');
  const { body } = await http(host.socketPath, 'GET', '/metrics');
  await end();
  t.regex(body, /^shoal_problems\{severity="critical"\} 1$/m);
  const [nodeDown = ''] = /^shoal_problem\{.*\}/m.exec(body) ?? [];

  const kinds = Object.keys(PROBLEM_KINDS);
  const rules = join(MONITORING, 'alerts.yml');
  const selected = [...readFileSync(rules, 'utf8').matchAll(/kind(?:=|=~|!~)"([^"]+)"/g)];
  t.deepEqual(
    selected.flatMap(([, names = '']) => names.split('|')).filter((kind) => !kinds.includes(kind)),
    [],
  );

  const lasting = (series: string) => [{ series, values: '1+0x20' }];
  const expecting = (expr: string, labels: string) => [
    { expr, eval_time: '20m', exp_samples: [{ labels, value: 1 }] },
  ];
  const firing = 'ALERTS{alertstate="firing"}';
  // The rules for these two kinds do not depend on the list, because a manager may be unable to store them.
  const listed = kinds.filter((kind) => kind !== 'no-quorum' && kind !== 'disk-pressure');
  const tests = [
    {
      input_series: [nodeDown, 'shoal_node_ready{hostname="h2",role="worker"}'].flatMap(lasting),
      promql_expr_test: expecting(
        `max by (alertname, hostname, role) (${firing})`,
        '{alertname="ShoalNodeNotReady",hostname="h2",role="worker"}',
      ),
    },
    {
      input_series: lasting('shoal_raft_has_leader'),
      promql_expr_test: expecting(
        `max by (alertname) (${firing})`,
        '{alertname="ShoalProblemsUnknown"}',
      ),
    },
    ...listed.map((kind) => ({
      name: kind,
      input_series: lasting(nodeDown.replace('node-down', kind)),
      promql_expr_test: expecting(`max(${firing})`, '{}'),
    })),
  ];
  const file = join(host.folder, 'rules-test.json');
  writeFileSync(
    file,
    JSON.stringify({
      rule_files: [rules],
      // Every step evaluates all rules, and only the last step is checked.
      evaluation_interval: '5m',
      tests: tests.map((one) => ({ interval: '1m', ...one })),
    }),
  );
  const { status, stdout, stderr } = spawnSync(`${TOOLS}/promtool`, ['test', 'rules', file]);
  t.is(status, 0, `${stdout}${stderr}`);
});
