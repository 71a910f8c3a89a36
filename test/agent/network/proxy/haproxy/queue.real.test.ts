// Runs the request queue with fixed limits and with scripted policies. The tasks respond only when a test lets them.

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { Agent, createServer, type ServerResponse } from 'node:http';
import { createServer as createHttp2Server, type Http2ServerResponse } from 'node:http2';
import { type AddressInfo, connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { failureOf } from '../../../../../agent/api/access-log/failure.ts';
import { parseRequestLine } from '../../../../../agent/network/proxy/haproxy/access-log.ts';
import {
  boundOf,
  parseQueueStats,
} from '../../../../../agent/network/proxy/haproxy/queue-commands.ts';
import {
  LONG_POLL_MS,
  NO_LIMIT,
  ORDER_PERIOD_MS,
} from '../../../../../agent/network/proxy/haproxy/queue-rules.ts';
import {
  type QueuePolicy,
  type QueueReading,
  SLOW_MS,
} from '../../../../../agent/network/proxy/queue/types.ts';
import { LOCAL_TASKS } from '../../../../../agent/network/proxy/types.ts';
import {
  HttpIngressSettings,
  type HttpRoute,
  type ServiceRoutes,
} from '../../../../../shared/gen/shoal/v1/ingress.ts';
import { LATENCY_BOUNDS_MS } from '../../../../../shared/model/http/latency.ts';
import { HAPROXY_VERSIONS, haproxyBinary } from '../../../../support/haproxy.ts';
import { freePort } from '../../../../support/ports.ts';
import { until } from '../../../../support/until.ts';
import { echoes, echoOf, fixture, openWebSocket, SECRET_HASH } from './fixture.ts';
import { totalsOf } from './totals.ts';
import { routeOf, serviceOf, updateOf } from './updates.ts';

const WAIT_MS = 600;
const LIMIT_OF_ONE: QueuePolicy = {
  limits: new Map(),
  firstLimit: 1,
  isNewestFirst: false,
  rejectedShare: 0,
  isSaturated: false,
};

/** The address of another node with a task, and the addresses of this node's tasks. */
const OWN = { node: '127.0.7.1', localRange: '127.0.8.0/24' };

const sum = (counts: readonly number[]) => counts.reduce((total, count) => total + count, 0);

/** Starts a proxy whose rule returns `rule.policy`, and the tasks 1 and 2. */
async function site(t: ExecutionContext, binary: string, route: Partial<HttpRoute>) {
  const { real } = await fixture(t, binary);
  const port = await freePort();
  const received: { task: number; url: string; response: ServerResponse }[] = [];
  for (const task of [1, 2]) {
    const server = createServer(({ url = '' }, response) => {
      received.push({ task, url, response });
      if (url === '/dropped') response.destroy();
    });
    await once(server.listen(port, `127.0.0.${task}`), 'listening');
    t.teardown(() => server.close().closeAllConnections());
  }
  const readings: QueueReading[] = [];
  const rule = {
    policy: undefined as QueuePolicy | undefined,
    watched: [],
    update(reading: QueueReading) {
      readings.push(reading);
      return rule.policy;
    },
  };
  real.createQueue = () => rule;
  await real.reopen();
  const settings = HttpIngressSettings.create({ accessLog: true });
  const stats = async (backend = 'b0') =>
    parseQueueStats(await real.command(`show stat ${backend} 6 -1`));
  const waiting = (count: number) =>
    until(`${count} waiting requests`, async () => {
      const now = await stats();
      return (now.backend?.queued ?? 0) + boundOf(now) === count;
    });
  const requestTo = (url: string) =>
    until(url, async () => received.find((each) => each.url === url));
  return {
    real,
    rule,
    readings,
    received,
    waiting,
    requestTo,
    deploy(tasks: number[], fields: Partial<HttpRoute> = {}, service: Partial<ServiceRoutes> = {}) {
      const a = serviceOf([routeOf('a.test', port, { ...route, ...fields })], tasks, service);
      const ownAddresses = [OWN.node, LOCAL_TASKS];
      const update = updateOf({ a: { ...a, ownAddresses } }, { complete: true, settings });
      return real.proxy.apply({ ...update, localRange: OWN.localRange });
    },
    limits: async (backend?: string) =>
      [...(await stats(backend)).servers.values()]
        .filter(({ isEnabled }) => isEnabled)
        .map(({ limit }) => limit),
    /** Returns the status, or 0 if the test has ended before the response. */
    get: (url: string, options = {}) =>
      real.send('a.test', url, options).then(
        ({ status }) => status,
        () => 0,
      ),
    open(text: string) {
      const socket = connect(real.httpPort, '127.0.0.1');
      socket.on('error', () => socket.destroy()).write(text);
      return socket;
    },
    answer: async (url: string) => (await requestTo(url)).response.end(),
    /** Waits until a reading covers all earlier events, and the policy is applied. */
    async tick() {
      const count = readings.length + 2;
      await until('two readings', async () => readings.length >= count);
    },
  };
}

for (const version of HAPROXY_VERSIONS) {
  const binary = haproxyBinary(version);

  test(`${version}: the readings count slow responses`, async (t) => {
    const { readings, deploy, get, requestTo, answer, tick } = await site(t, binary, {
      queue: '1',
    });
    await deploy([1]);
    const status = get('/slow');
    await requestTo('/slow');
    await sleep(WAIT_MS);
    await answer('/slow');
    t.is(await status, 200);
    await tick();
    t.is(sum(readings.flatMap(({ tasks }) => [...tasks.values()].map(({ slow }) => slow))), 1);
  });

  for (const [kind, route] of [
    ['direct', {}],
    ['sticky', { sticky: true }],
  ] as const) {
    test(`${version}: the requests of a ${kind} route's own tasks never wait`, async (t) => {
      const { real, rule, deploy, get, requestTo, waiting, tick } = await site(t, binary, {
        ...route,
        queue: 'true',
      });
      rule.policy = LIMIT_OF_ONE;
      await deploy([1]);
      void get('/page');
      await requestTo('/page');
      await tick();
      void get('/visitor');
      await waiting(1);
      for (const localAddress of [OWN.node, '127.0.8.5']) {
        void get(`/own/${localAddress}`, { localAddress });
        await requestTo(`/own/${localAddress}`);
      }
      void get('/tunnel', { localAddress: OWN.node, headers: { 'x-forwarded-for': '192.0.2.1' } });
      await waiting(2);
      t.deepEqual(real.warnings, []);
    });
  }

  test(`${version}: requests wait for a free task, and the readings separate the queue from the task`, async (t) => {
    const { real, readings, received, deploy, get, open, answer, requestTo, waiting, tick } =
      await site(t, binary, { queue: '1' });
    await deploy([1]);
    const first = open('GET /first HTTP/1.1\r\nhost: a.test\r\n\r\n');
    await requestTo('/first');
    const leaving = [
      open('GET /left HTTP/1.1\r\nhost: a.test\r\n\r\n'),
      open('POST /left HTTP/1.1\r\nhost: a.test\r\ncontent-length: 2\r\n\r\na'),
    ];
    const second = get('/second');
    await waiting(3);
    await sleep(WAIT_MS);
    await tick();
    t.like(readings.at(-1), { waiting: 3 });
    t.is(real.waitingSignals, 1);
    t.like((await real.proxy.sample()).routes, [
      { arrived: 4, queue: { waiting: 3, rejected: 0 } },
    ]);

    for (const socket of leaving) socket.destroy();
    await waiting(1);
    const freedAtMs = performance.now();
    first.destroy();
    await answer('/second');
    t.is(await second, 200);
    const inTaskMs = performance.now() - freedAtMs;
    await real.settle();
    await tick();
    t.deepEqual(
      received.map(({ url }) => url),
      ['/first', '/second'],
    );
    const tasks = readings.flatMap(({ tasks }) => [...tasks.values()]);
    t.deepEqual(
      [
        sum(readings.map(({ arrived }) => arrived)),
        sum(readings.map(({ left }) => left)),
        sum(tasks.map(({ sent }) => sent)),
        sum(tasks.map(({ responses }) => responses)),
      ],
      [4, 2, 2, 1],
    );
    t.deepEqual(sum(tasks.map(({ abandoned }) => abandoned)), 1);
    // The time in the queue does not make a response slow.
    t.true(sum(tasks.map(({ slow }) => slow)) === 0 || inTaskMs + 2 > SLOW_MS);
    const { routes } = await real.proxy.sample();
    t.deepEqual(totalsOf(routes), { requests: 1, errors: 0, timed: 1, rejected: 0, abandoned: 3 });
    for (const counts of [routes[0]?.latencyCounts, routes[0]?.abandoned?.waitCounts]) {
      t.true((LATENCY_BOUNDS_MS[counts?.findIndex((count) => count > 0) ?? 0] ?? 0) >= WAIT_MS);
    }
    t.deepEqual(real.warnings, []);
  });

  test(`${version}: the route's timeout starts when a task receives the request`, async (t) => {
    const timeoutMs = 1500;
    const { readings, deploy, get, requestTo, waiting, tick } = await site(t, binary, {
      queue: '1',
      timeoutMs,
    });
    await deploy([1]);
    const startMs = performance.now();
    const slow = get('/slow');
    await requestTo('/slow');
    const slowPost = get('/slow-post', { method: 'POST' });
    await waiting(1);
    const dropped = get('/dropped', { method: 'POST' });
    t.deepEqual(await Promise.all([slow, slowPost, dropped]), [504, 504, 502]);
    await tick();
    t.true(performance.now() - startMs >= 1.5 * timeoutMs);
    t.is(sum(readings.flatMap(({ tasks }) => [...tasks.values()].map((it) => it.abandoned))), 2);
  });

  test(`${version}: held requests enter the queue, new tasks take them, and they fail with the last task`, async (t) => {
    const { real, rule, readings, received, deploy, get, waiting, tick } = await site(
      t,
      binary,
      {},
    );
    const scale = (tasks: number[]) => deploy(tasks, {}, { hold: true, queuesByDefault: true });
    await scale([]);
    const statuses = [1, 2, 3, 4].map((index) => get(`/${index}`));
    await until('the held requests', async () => readings.at(-1)?.waiting === 4);
    // No tick has returned a policy yet.
    rule.policy = LIMIT_OF_ONE;
    await scale([1]);
    await waiting(3);
    await scale([1, 2]);
    await until('the second task', async () => received.length === 2);
    t.deepEqual(
      received.map(({ task }) => task),
      [1, 2],
    );
    await tick();
    t.is(sum(readings.map(({ arrived }) => arrived)), 4);
    t.like((await real.proxy.sample()).routes, [{ arrived: 4, queue: { waiting: 2 } }]);

    await scale([]);
    await waiting(0);
    for (const { response } of received) response.end();
    t.deepEqual((await Promise.all(statuses)).sort(), [200, 200, 503, 503]);
    t.is(received.length, 2);
    await until('the servers are deleted', async () => {
      await real.proxy.sample();
      return parseQueueStats(await real.command('show stat b0 6 -1')).servers.size === 0;
    });
    t.deepEqual(real.warnings, []);
  });

  test(`${version}: a policy orders and rejects requests, except after a long poll`, async (t) => {
    const { real, rule, received, deploy, get, answer, requestTo, waiting, tick } = await site(
      t,
      binary,
      { queue: '1' },
    );
    await deploy([1]);
    const agent = new Agent({ keepAlive: true });
    t.teardown(() => agent.destroy());
    const poll = get('/poll', { agent });
    await requestTo('/poll');
    rule.policy = { ...LIMIT_OF_ONE, isNewestFirst: true, isSaturated: true };
    await tick();
    const pollEnd = sleep(LONG_POLL_MS + 100);
    const urls = ['/1', '/2', '/3'];
    for (const [index, url] of urls.entries()) {
      void get(url);
      await waiting(index + 1);
      await sleep(5);
    }
    rule.policy = { ...rule.policy, rejectedShare: 1 };
    await tick();
    await real.proxy.sample();
    t.like(await real.send('a.test'), { status: 503, headers: { 'retry-after': '1' } });
    await real.settle(4);
    t.like((await real.proxy.sample()).routes, [
      {
        arrived: 1,
        requests: 1,
        errors: 1,
        rejected: undefined,
        queue: { waiting: 3, rejected: 1, isSaturated: true },
      },
    ]);
    const line = parseRequestLine(readFileSync(real.requestsFile, 'latin1').trim());
    t.regex(line ? failureOf(line) : '', /the queue rejected/);

    await pollEnd;
    await answer('/poll');
    await poll;
    void get('/next-poll', { agent });
    await waiting(3);
    const order = ['/3', '/next-poll', '/2', '/1'];
    for (const url of order) await answer(url);
    t.deepEqual(
      received.slice(1).map(({ url }) => url),
      order,
    );
    // A ceiling for all tasks together rejects requests although none waits.
    t.is(await get('/alone'), 503);
  });

  test(`${version}: while visitors leave, a large upload goes first or is rejected`, async (t) => {
    const { rule, received, deploy, get, answer, requestTo, waiting, tick } = await site(
      t,
      binary,
      {
        queue: 'true',
      },
    );
    const upload = (url: string) => get(url, { method: 'POST', body: 'x'.repeat(50_000) });
    const apply = (rejectedUploads: number | undefined) => {
      rule.policy = { ...LIMIT_OF_ONE, isNewestFirst: true, rejectedUploads };
      return tick();
    };
    await deploy([1]);
    void get('/0');
    await requestTo('/0');
    await apply(undefined);
    void upload('/ordinary');
    await waiting(1);
    await apply(0);
    void upload('/first');
    await waiting(2);
    await apply(1);
    t.is(await upload('/rejected'), 503);
    void get('/small', { method: 'POST', body: 'x' });
    await waiting(3);
    const order = ['/0', '/first', '/small', '/ordinary'];
    for (const url of order) await answer(url);
    t.deepEqual(
      received.map(({ url }) => url),
      order,
    );
  });

  test(`${version}: the newest request stays first across the periods of the order`, async (t) => {
    const { real, received, deploy, get, answer, requestTo, waiting } = await site(t, binary, {
      queue: '1',
    });
    await deploy([1]);
    await real.proxy.close();
    void get('/0');
    await requestTo('/0');
    const agesMs = [1000, ORDER_PERIOD_MS - 5000, ORDER_PERIOD_MS, 2000 * ORDER_PERIOD_MS];
    for (const [index, ageMs] of agesMs.entries()) {
      const verb = index === 0 ? 'add' : 'set';
      await real.command(
        `${verb} map ${real.directory}/policies.map b0 1000|${Date.now() - ageMs}`,
      );
      void get(`/${index + 1}`);
      await waiting(index + 1);
    }
    const order = ['/0', '/4', '/3', '/2', '/1'];
    for (const url of order) await answer(url);
    t.deepEqual(
      received.map(({ url }) => url),
      order,
    );
  });

  test(`${version}: a policy survives a reload, and HAProxy lifts it without shoald`, async (t) => {
    const { real, rule, deploy, get, limits, requestTo, waiting, tick } = await site(t, binary, {
      queue: 'true',
    });
    await deploy([1]);
    t.deepEqual(await limits(), [NO_LIMIT]);
    rule.policy = LIMIT_OF_ONE;
    void get('/1');
    await tick();
    void get('/2');
    await waiting(1);
    await deploy([1], { basicAuth: { secret: 'users', hashes: { ann: SECRET_HASH } } });
    t.is((await real.processes()).reloads, 1);
    await requestTo('/2');
    t.deepEqual(await limits(), [1]);

    await deploy([2]);
    void get('/3');
    await requestTo('/3');
    void get('/4');
    await waiting(1);
    await real.proxy.close();
    await requestTo('/4');
    t.deepEqual(await limits(), [NO_LIMIT]);
    await until(
      'no policy',
      async () => (await real.command(`show map ${real.directory}/policies.map`)) === '',
    );
    t.deepEqual(real.warnings, []);
  });

  test(`${version}: a fixed limit follows the route, also for canary tasks and sticky requests`, async (t) => {
    const { real, deploy, get, limits, requestTo, waiting, answer } = await site(t, binary, {
      sticky: true,
    });
    await deploy([1]);
    await deploy([1, 2], { queue: '3' }, { canary: { taskIds: ['t2'], share: 0.5 } });
    t.deepEqual([await limits('b0'), await limits('b1')], [[3], [3]]);
    await deploy([1], { queue: '1' });
    await real.reopen();
    t.regex(readFileSync(`${real.directory}/haproxy.cfg`, 'utf8'), /^ {2}server .* maxconn 1$/m);
    await deploy([1], { queue: '1' });
    t.deepEqual(await limits(), [1]);

    const [reply] = await Promise.all([real.send('a.test', '/login'), answer('/login')]);
    const headers = { cookie: reply.headers['set-cookie']?.[0]?.split(';')[0] };
    void get('/1', { headers });
    await requestTo('/1');
    void get('/2', { headers });
    await waiting(1);
    await deploy([1, 2], { queue: '1' });
    await until(
      'the bound request',
      async () => (await real.proxy.sample()).routes[0]?.queue?.waiting === 1,
    );
    await deploy([2], { queue: '1' });
    // Later versions send such a request to the task that is being removed.
    t.is((await requestTo('/2')).task, version === '2.6' ? 2 : 1);
    await answer('/2');
    void get('/blocking');
    await requestTo('/blocking');

    void get('/3');
    await waiting(1);
    await deploy([2], { queue: 'false' }, { queuesByDefault: true });
    await requestTo('/3');
    t.deepEqual(await limits(), [NO_LIMIT]);
    t.is((await real.proxy.sample()).routes[0]?.queue, undefined);
    t.deepEqual(real.warnings, []);
  });

  for (const [kind, options] of [
    ['plain', {}],
    ['held', { timeoutMs: 30_000 }],
  ] as const) {
    test(`${version}: WebSockets of a ${kind} route do not send every request to a new task`, async (t) => {
      const { real, port } = await fixture(t, binary);
      const deploy = (tasks: number[], queue = 'true') => {
        const routes = [routeOf('a.test', port, { queue, ...options })];
        const a = serviceOf(routes, tasks, { hold: kind === 'held' });
        return real.proxy.apply(updateOf({ a }, { complete: true }));
      };
      const inProgress = async () =>
        (await real.proxy.taskCounters(['a'])).map(({ taskId, current }) => [taskId, current]);
      const open = () => Promise.all([1, 2, 3].map(() => openWebSocket(real, 'a.test')));
      await deploy(kind === 'held' ? [] : [1]);
      const opening = open();
      if (kind === 'held')
        await until(
          'held requests',
          async () => ((await real.proxy.heldRequests())[0]?.total ?? 0) >= 3,
        );
      await deploy([1]);
      const sockets = await opening;
      await deploy([1, 2]);
      const tasks = new Set<number>();
      for (let count = 0; count < 6; count++) tasks.add(echoOf(await real.send('a.test')).task);
      t.is(tasks.size, 2);

      sockets.push(...(await open()));
      t.deepEqual(await inProgress(), [
        ['t1', 3],
        ['t2', 3],
      ]);
      await real.proxy.sample();
      await real.send('a.test');
      const { routes } = await real.proxy.sample();
      t.like(routes, [{ serviceId: 'a', canary: false, concurrent: 6, requests: 1 }]);
      await deploy([1, 2], 'false');
      sockets.push(...(await open()));
      t.true((await Promise.all(sockets.map(echoes))).every(Boolean));
      t.deepEqual(real.warnings, []);
    });
  }

  test(`${version}: authentication requests wait in the queue of their h2c target`, async (t) => {
    const { real, port } = await fixture(t, binary);
    const checks: Http2ServerResponse[] = [];
    const target = createHttp2Server((_, response) => checks.push(response)).listen(0, '127.0.0.1');
    t.teardown(() => void target.close());
    await once(target, 'listening');
    const forwardAuth = {
      service: 'auth',
      port: (target.address() as AddressInfo).port,
      path: '/',
    };
    const route = routeOf('auth.test', forwardAuth.port, { protocol: 'h2c', queue: '1' });
    const services = {
      auth: serviceOf([route], [1], { serviceName: 'auth' }),
      a: serviceOf([routeOf('a.test', port, { forwardAuth, queue: '1' })]),
    };
    await real.proxy.apply(updateOf(services, { complete: true }));
    const replies = [real.send('a.test')];
    await until('the first check', async () => checks[0]);
    replies.push(real.send('a.test'));
    await until('a waiting request', async () =>
      (await real.proxy.sample()).routes.some(
        ({ serviceId, queue }) => serviceId === 'auth' && queue?.waiting === 1,
      ),
    );
    for (const index of [0, 1]) (await until('a check', async () => checks[index])).end();
    t.deepEqual(
      (await Promise.all(replies)).map((reply) => echoOf(reply).task),
      [1, 1],
    );
  });
}
