import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { Agent, createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { connect as connectHttp2 } from 'node:http2';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { failureOf } from '../../../../../agent/api/access-log/failure.ts';
import { parseRequestLine } from '../../../../../agent/network/proxy/haproxy/access-log.ts';
import {
  HttpIngressSettings,
  type HttpRoute,
  type ServiceRoutes,
} from '../../../../../shared/gen/shoal/v1/ingress.ts';
import { freePort } from '../../../../support/ports.ts';
import { until } from '../../../../support/until.ts';
import { echoes, echoOf, fixture, issue, openWebSocket, SECRET_HASH } from './fixture.ts';
import { routeOf, serviceOf, updateOf } from './updates.ts';

type Handler = (response: ServerResponse, request: IncomingMessage) => unknown;

const UNAVAILABLE = 'The authentication service is unavailable.\n';
const admit: Handler = (response) => response.writeHead(200, { 'remote-user': 'ann' }).end();

/** Starts the service `sso_auth`, which guards `app.test` and the path `/admin` of `mixed.test`. */
async function setUp(
  t: ExecutionContext,
  fields: Partial<HttpRoute> = {},
  settings = HttpIngressSettings.create(),
) {
  const { real, port } = await fixture(t);
  const authPort = await freePort();
  const target = { port: authPort, handler: admit, requests: [] as IncomingMessage[] };
  const server = createServer((request, response) => {
    target.requests.push(request);
    target.handler(response, request);
  });
  await once(server.listen(authPort, '127.0.0.1'), 'listening');
  t.teardown(() => server.close().closeAllConnections());
  const guard = {
    forwardAuth: { service: 'sso_auth', port: authPort, path: '/check?rd=a;b,c' },
    forwardAuthHeaders: ['remote-user', 'x-team'],
    ...fields,
  };
  const auth = (tasks = [1], more: Partial<ServiceRoutes> = {}) =>
    serviceOf([routeOf('auth.test', authPort, { allow: ['192.0.2.0/24'] })], tasks, {
      serviceName: 'sso_auth',
      ...more,
    });
  const app = (more: Partial<HttpRoute> = {}) =>
    serviceOf([
      routeOf('app.test', port, { ...guard, ...more }),
      routeOf('mixed.test', port, { ...guard, name: 'admin', path: '/admin' }),
      routeOf('mixed.test', port, { name: 'public' }),
    ]);
  const { ca, certificates } = issue('app.test');
  await real.proxy.apply(
    updateOf({ app: app(), auth: auth() }, { complete: true, certificates, settings }),
  );
  return { real, port, target, auth, app, ca };
}

test.serial('the target sees the request, and the task sees only its identity', async (t) => {
  const { real, target } = await setUp(t);
  target.handler = (response) =>
    response
      .writeHead(202, {
        'Remote-User': 'Zo\xc3\xab',
        'x-team': ['a, b', 'c'],
        'x-other': '1',
        'set-cookie': ['s=2; Expires=Wed, 01 Jan 2031 00:00:00 GMT', 'r=3'],
      })
      .end('ignored');
  const identity = ['Remote-User', 'remote_user', 'X.Team', 'Remote_Groups', 'X-authentik-uid'];
  const described = ['x-forwarded-uri', 'X_Original_URL', 'x-original-url', 'shoal-auth-target'];
  const supplied = (names: string[]) => Object.fromEntries(names.map((name) => [name, 'client']));
  const reply = await real.send('App.Test.:8080', '/a%20b?c=d', {
    method: 'POST',
    body: 'x'.repeat(200_000),
    headers: { cookie: 's=1', authorization: 'Bearer t', ...supplied([...identity, ...described]) },
  });
  const [asked] = target.requests;
  t.like(asked, { method: 'GET', url: '/check?rd=a;b,c' });
  t.like(asked?.headers, {
    host: 'app.test:8080',
    cookie: 's=1',
    authorization: 'Bearer t',
    'content-length': undefined,
    'x-forwarded-for': '127.0.0.1',
    'x-forwarded-host': 'app.test:8080',
    'x-forwarded-method': 'POST',
    'x-forwarded-proto': 'http',
    'x-forwarded-uri': '/a%20b?c=d',
    'x-original-method': 'POST',
    'x-original-url': 'http://app.test:8080/a%20b?c=d',
    'x-real-ip': '127.0.0.1',
  });
  t.notRegex(JSON.stringify(asked?.headers), /client|shoal/);
  const { headers, bytes } = echoOf(reply);
  t.is(bytes, 200_000);
  t.like(headers, { 'remote-user': 'Zo\xc3\xab', 'x-team': 'a, b, c', 'x-other': undefined });
  t.deepEqual(reply.headers['set-cookie'], ['s=2; Expires=Wed, 01 Jan 2031 00:00:00 GMT', 'r=3']);

  target.handler = (response) => response.writeHead(204).end();
  for (const host of ['app.test', 'mixed.test']) {
    const anonymous = await real.send(host, '/', { headers: supplied(identity) });
    t.notRegex(JSON.stringify(echoOf(anonymous).headers), /client/, host);
  }
  t.is(target.requests.length, 2);
});

test.serial("a listed Authorization header replaces the client's", async (t) => {
  const { real, target } = await setUp(t, { forwardAuthHeaders: ['authorization'] });
  const seen = async (host: string) =>
    echoOf(await real.send(host, '/', { headers: { authorization: 'own' } })).headers.authorization;
  t.is(await seen('app.test'), undefined);
  t.is(await seen('mixed.test'), 'own');
  target.handler = (response, { headers }) =>
    response.writeHead(200, { authorization: `for ${headers.authorization}` }).end();
  t.is(await seen('app.test'), 'for own');
});

test.serial('a denial or redirect reaches the client with its cookies', async (t) => {
  const { real, target } = await setUp(t);
  const agent = new Agent({ keepAlive: true });
  t.teardown(() => agent.destroy());
  const headers = { location: 'https://auth.test/?rd=%2F', 'set-cookie': ['a=1', 'b=2'] };
  for (const [status, parts, isChunked, body] of [
    [302, [], false, ''],
    [401, ['Sign in'], false, 'Sign in'],
    [403, ['a\r\n', 'b'.repeat(9000)], true, `a\r\n${'b'.repeat(9000)}`],
    [403, ['c'.repeat(100_000)], false, ''],
    [429, ['d'.repeat(9000), 'd'.repeat(9000)], true, ''],
    [304, [], true, ''],
  ] as const) {
    target.handler = (response) => {
      const length = isChunked ? {} : { 'content-length': parts.join('').length };
      response.writeHead(status, { ...headers, ...length });
      for (const part of parts) response.write(part);
      response.end();
    };
    for (const method of ['GET', 'HEAD', 'POST']) {
      const sent = method === 'POST' ? { body: 'data' } : {};
      const reply = await real.send('app.test', '/', { method, agent, ...sent });
      t.like(
        reply,
        { status, headers, body: method === 'HEAD' ? '' : body },
        `${method} ${status}`,
      );
    }
  }
  target.handler = ({ socket }) => socket?.end('HTTP/1.0 403 Forbidden\r\n\r\nuntil the end');
  t.like(await real.send('app.test'), { status: 403, body: 'until the end' });
});

test.serial('every failure of the target denies the request', async (t) => {
  const { real, port, target, auth, app } = await setUp(t);
  const isRefused = async (name: string) =>
    t.like(await real.send('app.test'), { status: 503, body: UNAVAILABLE }, name);
  const raw = (bytes: string): Handler => {
    return ({ socket }) => socket?.end(bytes);
  };
  const failures: Record<string, Handler> = {
    'server error': (response) => response.writeHead(500).end('details'),
    reset: ({ socket }) => socket?.resetAndDestroy(),
    'no response': raw(''),
    'not HTTP': raw('200 OK\r\n\r\n'),
    'incomplete headers': raw('HTTP/1.1 200 OK\r\nremote-user: ann\r\n'),
    'invalid length': raw('HTTP/1.1 200 OK\r\ncontent-length: x\r\n\r\n'),
    'only an interim response': raw('HTTP/1.1 103 Early Hints\r\n\r\n'),
    upgrade: raw('HTTP/1.1 101 Switching\r\nupgrade: x\r\n\r\nHTTP/1.1 200 OK\r\n\r\n'),
    'huge headers': raw(`HTTP/1.1 200 OK\r\nremote-user: ${'a'.repeat(200_000)}\r\n\r\n`),
  };
  for (const [name, handler] of Object.entries(failures)) {
    target.handler = handler;
    await isRefused(name);
  }
  target.handler = admit;
  t.is((await real.send('app.test')).status, 200);
  // Only the requests that must fail get a short timeout, because a busy machine can exceed it.
  await real.proxy.apply(updateOf({ app: app({ timeoutMs: 200 }) }));
  target.handler = () => undefined;
  await isRefused('silence');
  target.handler = admit;
  const other = serviceOf([routeOf('auth.test', port)], [1], { serviceName: 'sso_auth' });
  for (const [name, service] of Object.entries({
    'refused connections': auth([2]),
    'no tasks': auth([]),
    'no tasks during an update': auth([], { hold: true }),
    'another name': auth([1], { serviceName: 'sso_other' }),
    'another port': other,
    removed: undefined,
  })) {
    await real.proxy.apply(updateOf({ auth: service }));
    await isRefused(name);
  }
});

test.serial(
  'a failure of the target is an error of the route, and the log names the cause',
  async (t) => {
    const { real, target } = await setUp(t, {}, HttpIngressSettings.create({ accessLog: true }));
    for (const status of [500, 403, 404, 200]) {
      target.handler = (response) => response.writeHead(status).end();
      await real.send('app.test');
      // The line is written after the response, and another thread could drop or overtake it with the next one.
      await real.settle();
    }
    const { routes } = await real.proxy.sample();
    t.like(
      routes.find(({ serviceId }) => serviceId === 'app'),
      { requests: 2, errors: 1 },
    );
    const lines = readFileSync(real.requestsFile, 'latin1').split('\n');
    t.deepEqual(lines.flatMap((line) => parseRequestLine(line) ?? []).map(failureOf), [
      'the authentication service is unavailable',
      'the authentication service did not admit the request',
      'the authentication service did not admit the request',
      '',
    ]);
  },
);

test.serial('a renewed session reaches the client if the proxy responds itself', async (t) => {
  const { real, port, target } = await setUp(t);
  const headers = { 'set-cookie': ['a=1; Path=/', 'b=2'] };
  target.handler = (response) => response.writeHead(200, headers).end();
  const forwardAuth = { service: 'sso_auth', port: target.port, path: '/' };
  const route = routeOf('app.test', port, { forwardAuth, maxBodyBytes: 1 });
  await real.proxy.apply(updateOf({ app: serviceOf([route], []) }));
  t.like(await real.send('app.test'), { status: 503, headers });
  t.like(await real.send('app.test', '/', { method: 'PUT', body: 'xx' }), { status: 413, headers });
});

test.serial('the default route authenticates a request without a Host header', async (t) => {
  const settings = HttpIngressSettings.create({ defaultRoute: 'app.test' });
  const { real, target } = await setUp(t, {}, settings);
  const socket = connect(real.httpPort, '127.0.0.1');
  socket.write('GET /x HTTP/1.0\r\n\r\n');
  t.regex(await text(socket), /"remote-user":"ann"/);
  t.is(target.requests[0]?.headers['x-original-url'], 'http://app.test/x');
});

test.serial("a client cannot mark the proxy's headers as hop-by-hop", async (t) => {
  const { real, port } = await setUp(t);
  await real.proxy.apply(updateOf({ plain: serviceOf([routeOf('plain.test', port)]) }));
  for (const host of ['app.test', 'plain.test']) {
    const headers = { connection: 'close, remote-user, x-real-ip' };
    t.is(echoOf(await real.send(host, '/', { headers })).headers.connection, undefined, host);
  }
});

test.serial('a request waits while the target is replaced', async (t) => {
  const { real, auth } = await setUp(t);
  await real.proxy.apply(updateOf({ auth: auth([], { hold: true }) }));
  const pending = real.send('app.test');
  await until('a held request', async () => real.heldSignals > 0);
  await real.proxy.apply(updateOf({ auth: auth() }));
  t.is(echoOf(await pending).headers['remote-user'], 'ann');
});

test.serial('a reload neither admits nor fails the requests that wait', async (t) => {
  const { real, port, target } = await setUp(t);
  const waiting: (() => void)[] = [];
  const decide: Handler = (response, request) =>
    request.headers.cookie ? admit(response, request) : response.writeHead(401).end();
  target.handler = (response, request) =>
    waiting.push(() =>
      request.headers['x-fail'] ? response.writeHead(500).end() : decide(response, request),
    );
  const pending = [{ cookie: 's=1' }, {}, { 'x-fail': '1' }].map((headers) =>
    real.send('app.test', '/', { headers: headers as Record<string, string> }),
  );
  await until('three requests', async () => waiting.length === 3);
  const basicAuth = { secret: 'users', hashes: { ann: SECRET_HASH } };
  await real.proxy.apply(updateOf({ other: serviceOf([routeOf('b.test', port, { basicAuth })]) }));
  t.is((await real.processes()).reloads, 1);
  target.handler = decide;
  for (const respond of waiting) respond();
  const [admitted, denied, failed] = await Promise.all(pending);
  t.is(admitted && echoOf(admitted).headers['remote-user'], 'ann');
  t.is(denied?.status, 401);
  // The old worker receives the signal to stop shortly after the new one has started.
  t.true([401, 503].includes(failed?.status ?? 0));
});

test.serial('other spellings of the path, HTTP/2 and WebSockets are guarded', async (t) => {
  const { real, target, ca } = await setUp(t);
  const session = connectHttp2(`https://127.0.0.1:${real.httpsPort}`, {
    ca,
    servername: 'app.test',
  });
  t.teardown(() => session.destroy());
  const overHttp2 = async () => {
    const stream = session.request({ ':authority': 'app.test', cookie: ['a=1', 'b=2'] });
    const [headers] = await once(stream, 'response');
    return { status: headers[':status'], headers, body: await text(stream) };
  };
  t.is(echoOf(await overHttp2()).headers['remote-user'], 'ann');
  t.like(target.requests[0]?.headers, {
    cookie: 'a=1; b=2',
    'x-original-url': 'https://app.test/',
  });
  const socket = await openWebSocket(real, 'app.test');
  t.true(await echoes(socket));
  socket.terminate();

  target.handler = (response) => response.writeHead(401).end('no');
  t.like(await overHttp2(), { status: 401, body: 'no' });
  await t.throwsAsync(openWebSocket(real, 'app.test'), { message: /401/ });
  t.is((await real.send('mixed.test', '/admin/x')).status, 401);
  for (const path of ['//admin', '/%61dmin', '/ADMIN', '/x/../admin', '/admin;x', '/admin%2fx']) {
    t.is((await real.send('mixed.test', path)).status, 400, path);
  }
});
