import { once } from 'node:events';
import { Agent, get } from 'node:http';
import { connect } from 'node:http2';
import { createConnection } from 'node:net';
import { json } from 'node:stream/consumers';
import test from 'ava';
import { HAPROXY_VERSIONS, haproxyBinary } from '../../../../support/haproxy.ts';
import { fixture, SECRET_HASH } from './fixture.ts';
import type { RealProxy } from './real-proxy.ts';
import { routeOf, serviceOf, updateOf } from './updates.ts';

type Echo = { task: number; headers: Record<string, string> };

/** Without NAT, the proxy's own port is the route's, so the tasks get theirs as a previous target. */
function apiOf({ internalPort }: RealProxy, port: number, tasks: number[]) {
  const route = routeOf('', internalPort, { hosts: [], internal: true });
  const taskIds = tasks.map((task) => `t${task}`);
  return serviceOf([route], tasks, {
    serviceName: 'api',
    internal: { byNetwork: { back: '127.0.0.1' } },
    previousTargets: [{ route: route.name, port, protocol: 'http', taskIds }],
  });
}

async function call({ internalPort: port }: RealProxy, agent: Agent, headers = {}) {
  const [response] = await once(get({ host: '127.0.0.1', port, agent, headers }), 'response');
  return (await json(response)) as Echo;
}

for (const version of HAPROXY_VERSIONS) {
  test(`${version}: open connections reach new tasks, also after a reload, until the route is removed`, async (t) => {
    const { real, port } = await fixture(t, haproxyBinary(version));
    await real.proxy.apply(updateOf({ api: apiOf(real, port, [1]) }, { complete: true }));
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    const open = () => connect(`http://127.0.0.1:${real.internalPort}`);
    let channel = open();
    t.teardown(() => {
      agent.destroy();
      channel.destroy();
    });
    const overHttp2 = async () =>
      ((await json(channel.request({ ':path': '/slow' }))) as Echo).task;
    const both = async () => [(await call(real, agent)).task, await overHttp2()];
    t.deepEqual(await both(), [1, 1]);

    await real.proxy.apply(updateOf({ api: apiOf(real, port, [2, 3]) }));
    t.deepEqual((await Promise.all([overHttp2(), overHttp2()])).sort(), [2, 3]);

    const basicAuth = { secret: 'users', hashes: { ann: SECRET_HASH } };
    const goAway = once(channel, 'goaway');
    await real.proxy.apply(updateOf({ site: serviceOf([routeOf('a.test', port, { basicAuth })]) }));
    t.like(await real.processes(), { reloads: 1 });
    await real.proxy.apply(updateOf({ api: apiOf(real, port, [4]) }));
    // A reload asks an idle HTTP/2 client to reconnect.
    await goAway;
    channel = open();
    t.deepEqual(await both(), [4, 4]);
    t.is((await call(real, agent)).task, 4);

    await real.proxy.apply(updateOf({ api: undefined }));
    await t.throwsAsync(call(real, agent), { code: 'ECONNRESET' });
    t.deepEqual(real.warnings, []);
  });
}

test("headers select no route, and a caller's forwarding headers stay unchanged", async (t) => {
  const { real, port } = await fixture(t);
  const site = serviceOf([routeOf('a.test', port)], [2]);
  await real.proxy.apply(updateOf({ api: apiOf(real, port, [1]), site }, { complete: true }));
  const headers = { host: 'a.test', 'x-forwarded-for': '192.0.2.1', 'x-forwarded-proto': 'https' };
  const echo = await call(real, new Agent(), headers);
  t.deepEqual([echo.task, echo.headers], [1, headers]);
  for (const host of ['api', '127.0.0.1', `127.0.0.1:${real.internalPort}`])
    t.is((await real.send(host)).status, 404);
  t.notRegex(await real.command(`show map ${real.directory}/auth-targets.map`), / api:/);
});

for (const version of HAPROXY_VERSIONS) {
  test(`${version}: a call loses its identity headers in every spelling, and a malformed call is rejected`, async (t) => {
    const { real, port } = await fixture(t, haproxyBinary(version));
    await real.proxy.apply(updateOf({ api: apiOf(real, port, [1]) }, { complete: true }));
    const identity = ['Remote-User', 'REMOTE_groups', 'X.Forwarded.Email', 'X-Auth-Request-User'];
    const forged = [...identity, 'X-authentik-username', 'x_webauth_user'].map((name) => [
      name,
      'ann',
    ]);
    const kept = { host: 'api', authorization: 'Bearer 1', 'remote-user-agent': 'curl' };
    const headers = { ...kept, ...Object.fromEntries(forged) };
    t.deepEqual((await call(real, new Agent(), headers)).headers, kept);
    const channel = connect(`http://127.0.0.1:${real.internalPort}`);
    t.teardown(() => channel.destroy());
    const echo = (await json(channel.request({ ':path': '/', 'remote-user': 'ann' }))) as Echo;
    t.is(echo.headers['remote-user'], undefined);

    for (const [path, more] of [
      ['/?q=café', ''],
      ['/#top', ''],
      ['/', 'connection: upgrade\r\nupgrade: websocket\r\n'],
    ]) {
      const socket = createConnection(real.internalPort, '127.0.0.1');
      socket.write(`GET ${path} HTTP/1.1\r\nhost: api\r\n${more}\r\n`);
      t.regex(String(await once(socket, 'data')), /^HTTP\/1.1 400/, path);
      socket.destroy();
    }
  });
}

for (const version of HAPROXY_VERSIONS) {
  test(`${version}: a closing route serves its open connections, and asks HTTP/1.1 callers to reconnect`, async (t) => {
    const { real, port } = await fixture(t, haproxyBinary(version));
    const api = apiOf(real, port, [1]);
    await real.proxy.apply(updateOf({ api }, { complete: true }));
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    const channel = connect(`http://127.0.0.1:${real.internalPort}`);
    t.teardown(() => {
      agent.destroy();
      channel.destroy();
    });
    const overHttp2 = async () => ((await json(channel.request({ ':path': '/' }))) as Echo).task;
    t.deepEqual([(await call(real, agent)).task, await overHttp2()], [1, 1]);

    const routes = { ...api.routes, closing: { routes: api.routes.routes } };
    await real.proxy.apply(updateOf({ api: { ...api, routes } }));
    const request = get({ host: '127.0.0.1', port: real.internalPort, agent });
    const [response] = await once(request, 'response');
    t.deepEqual([request.reusedSocket, response.headers.connection], [true, 'close']);
    t.like(await json(response), { task: 1 });
    t.is(await overHttp2(), 1);
    t.deepEqual(real.warnings, []);
  });
}
