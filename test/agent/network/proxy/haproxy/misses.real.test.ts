// The conformance suite checks which requests are abandoned or rejected. These tests check the other stages and the details.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import test, { type ExecutionContext } from 'ava';
import { HttpIngressSettings } from '../../../../../shared/gen/shoal/v1/ingress.ts';
import { LATENCY_BOUNDS_MS } from '../../../../../shared/model/http/latency.ts';
import { HAPROXY_VERSIONS, haproxyBinary } from '../../../../support/haproxy.ts';
import { until } from '../../../../support/until.ts';
import { fixture, issue } from './fixture.ts';
import type { RealProxy } from './real-proxy.ts';
import { totalsOf } from './totals.ts';
import { routeOf, serviceOf, updateOf } from './updates.ts';

const WAIT_MS = 400;
const NOTHING = { requests: 0, errors: 0, timed: 0, rejected: 0, abandoned: 0 };

const headOf = (host: string, fields = '', method = 'GET') =>
  `${method} /hang HTTP/1.1\r\nhost: ${host}\r\n${fields}\r\n`;

function open(real: RealProxy, text: string, localAddress = '127.0.0.1'): Socket {
  const socket = connect({ host: '127.0.0.1', port: real.httpPort, localAddress });
  socket.on('error', () => socket.destroy()).write(text);
  return socket;
}

/** Closes the connections after their requests have waited, and returns the next sample. */
async function abandon(real: RealProxy, ...sockets: Socket[]) {
  await real.settle(sockets.length);
  await sleep(WAIT_MS);
  for (const socket of sockets) socket.destroy();
  await real.settle();
  return (await real.proxy.sample()).routes;
}

/** Returns the port of a task that accepts no connection, because its process is stopped and its backlog is full. */
async function portWithFullBacklog(t: ExecutionContext): Promise<number> {
  const script = `const server = require('node:net').createServer().listen({ host: '127.0.0.1', port: 0, backlog: 1 }, () => {
    require('node:fs').writeSync(1, String(server.address().port));
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 120000);
  })`;
  const task = spawn(process.execPath, ['-e', script]);
  t.teardown(() => task.kill('SIGKILL'));
  const port = Number(await once(task.stdout, 'data'));
  // Linux queues one connection more than the backlog.
  for (let count = 0; count < 2; count++) {
    const socket = connect(port, '127.0.0.1').on('error', () => socket.destroy());
    await once(socket, 'connect');
  }
  return port;
}

for (const version of HAPROXY_VERSIONS) {
  const binary = haproxyBinary(version);

  for (const accessLog of [false, true]) {
    test(`HAProxy ${version} counts abandoned requests by client, ${accessLog ? 'with' : 'without'} the access log`, async (t) => {
      const { real, port } = await fixture(t, binary);
      const { ca, certificates } = issue('direct.test');
      const settings = HttpIngressSettings.create({ accessLog, trustedProxies: ['127.0.0.9/32'] });
      const services = {
        direct: serviceOf([routeOf('direct.test', port)]),
        guarded: serviceOf([routeOf('guarded.test', port, { timeoutMs: 50_000 })]),
      };
      await real.proxy.apply(updateOf(services, { complete: true, settings, certificates }));
      const forwarded = (client: string) => headOf('direct.test', `x-forwarded-for: ${client}\r\n`);
      const secure = connectTls({
        host: '127.0.0.1',
        port: real.httpsPort,
        servername: 'direct.test',
        ca,
      });
      secure.write(headOf('direct.test'));
      const routes = await abandon(
        real,
        secure,
        open(real, headOf('direct.test')),
        open(real, headOf('guarded.test')),
        open(real, forwarded('192.0.2.1')),
        open(real, forwarded('127.0.0.1'), '127.0.0.9'),
        open(real, forwarded('2001:db8::1'), '127.0.0.9'),
        open(real, forwarded('2001:db8::2'), '127.0.0.9'),
      );
      t.deepEqual(totalsOf(routes), { ...NOTHING, abandoned: 7 });
      const groupsOf = (id: string) => {
        const counts = routes.find(({ serviceId }) => serviceId === id)?.abandoned?.clientCounts;
        return Object.fromEntries([...(counts ?? []).entries()].filter(([, count]) => count > 0));
      };
      // The groups are fixed, because nodes of different versions must agree on them.
      t.deepEqual(groupsOf('direct'), { 13: 4, 0: 2 });
      t.deepEqual(groupsOf('guarded'), { 13: 1 });
      for (const { abandoned } of routes) {
        const shortest = abandoned?.waitCounts.findIndex((count) => count > 0) ?? 0;
        t.true((LATENCY_BOUNDS_MS[shortest] ?? 0) >= WAIT_MS / 2);
      }
      t.deepEqual(totalsOf((await real.proxy.sample()).routes), NOTHING);
    });
  }

  test(`HAProxy ${version} counts the wait from the request's last byte`, async (t) => {
    const { real, port } = await fixture(t, binary);
    await real.proxy.apply(
      updateOf({ a: serviceOf([routeOf('a.test', port)]) }, { complete: true }),
    );
    for (const waitMs of [0, 3 * WAIT_MS]) {
      const socket = open(real, `${headOf('a.test', 'content-length: 2\r\n', 'POST')}a`);
      await real.settle(1);
      await sleep(3 * WAIT_MS);
      const lastByteMs = performance.now();
      socket.write('b');
      await sleep(waitMs);
      const routes = await abandon(real, socket);
      t.deepEqual(totalsOf(routes), { ...NOTHING, abandoned: 1 });
      const bucket = routes[0]?.abandoned?.waitCounts.indexOf(1) ?? 0;
      t.true((LATENCY_BOUNDS_MS[bucket] ?? 0) >= waitMs / 2);
      t.true((LATENCY_BOUNDS_MS[bucket - 1] ?? 0) <= performance.now() - lastByteMs);
    }
  });

  test(`HAProxy ${version} measures the latency from the request's last byte`, async (t) => {
    const { real } = await fixture(t, binary);
    const task = createServer((request, response) => {
      request.resume().on('end', () => setTimeout(() => response.end(), WAIT_MS));
    }).listen(0, '127.0.0.1');
    t.teardown(() => task.close().closeAllConnections());
    await once(task, 'listening');
    const { port } = task.address() as AddressInfo;
    for (const hold of [false, true]) {
      const service = serviceOf([routeOf('a.test', port)], [1], { hold });
      await real.proxy.apply(updateOf({ a: service }, { complete: true }));
      const socket = open(real, `${headOf('a.test', 'content-length: 2\r\n', 'POST')}a`);
      await real.settle(1);
      await sleep(3 * WAIT_MS);
      const lastByteMs = performance.now();
      socket.write('b');
      await once(socket, 'data');
      const waitedMs = performance.now() - lastByteMs;
      socket.destroy();
      await real.settle();
      const bucket = (await real.proxy.sample()).routes[0]?.latencyCounts.indexOf(1) ?? 0;
      t.true((LATENCY_BOUNDS_MS[bucket] ?? 0) >= WAIT_MS / 2);
      t.true((LATENCY_BOUNDS_MS[bucket - 1] ?? 0) <= waitedMs);
    }
  });

  test(`HAProxy ${version} counts a request that is abandoned while the task accepts no connection`, async (t) => {
    const { real } = await fixture(t, binary);
    const route = routeOf('a.test', await portWithFullBacklog(t));
    await real.proxy.apply(updateOf({ a: serviceOf([route]) }, { complete: true }));
    const routes = await abandon(real, open(real, headOf('a.test')));
    t.deepEqual(totalsOf(routes), { ...NOTHING, abandoned: 1 });
  });

  test(`HAProxy ${version} counts a held request that is abandoned, unless it is incomplete`, async (t) => {
    const { real, port } = await fixture(t, binary);
    const held = (tasks: number[]) => ({
      a: serviceOf([routeOf('a.test', port)], tasks, { hold: true }),
    });
    await real.proxy.apply(updateOf(held([]), { complete: true }));
    const sockets = [headOf('a.test'), headOf('a.test', 'content-length: 1\r\n', 'POST')].map(
      (text) => open(real, text),
    );
    await until('both requests are held', async () =>
      / conn_cur=2/.test(await real.command('show table held')),
    );
    for (const socket of sockets) socket.destroy();
    // Later versions do not read from an HTTP/1.1 connection until they forward its request.
    if (version !== '2.6') await real.proxy.apply(updateOf(held([1])));
    await real.settle();
    t.deepEqual(totalsOf((await real.proxy.sample()).routes), { ...NOTHING, abandoned: 1 });
  });

  test(`HAProxy ${version} counts the responses that are static files`, async (t) => {
    const { real, port } = await fixture(t, binary);
    await real.proxy.apply(
      updateOf({ a: serviceOf([routeOf('a.test', port)]) }, { complete: true }),
    );
    for (const path of ['/', '/style.css', '/fail']) await real.send('a.test', path);
    await real.settle();
    t.like((await real.proxy.sample()).routes, [{ arrived: 3, requests: 3, staticFiles: 1 }]);
  });

  test(`HAProxy ${version} counts only a task's responses as rejections`, async (t) => {
    const { real, port } = await fixture(t, binary);
    const rateLimit = { requests: 1, periodMs: 3_600_000, burst: 1 };
    const services = {
      limited: serviceOf([routeOf('limited.test', port, { rateLimit })]),
      empty: serviceOf([routeOf('empty.test', port)], []),
    };
    await real.proxy.apply(updateOf(services, { complete: true }));
    t.is((await real.send('limited.test', '/busy')).status, 503);
    t.is((await real.send('limited.test')).status, 429);
    t.is((await real.send('empty.test')).status, 503);
    await real.settle();
    t.like(totalsOf((await real.proxy.sample()).routes), {
      requests: 2,
      rejected: 1,
      abandoned: 0,
    });
  });
}
