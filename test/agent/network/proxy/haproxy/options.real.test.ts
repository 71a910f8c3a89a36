import { once } from 'node:events';
import {
  createServer,
  type IncomingMessage,
  type RequestListener,
  request,
  type ServerResponse,
} from 'node:http';
import { connect as connectHttp2, createServer as createHttp2Server } from 'node:http2';
import { connect } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { gunzipSync } from 'node:zlib';
import test, { type ExecutionContext } from 'ava';
import { sendProbe } from '../../../../../agent/network/proxy/haproxy/io/send-probe.ts';
import { HttpIngressSettings } from '../../../../../shared/gen/shoal/v1/ingress.ts';
import { routeErrors, routesOf } from '../../../../../shared/model/http/routes.ts';
import { HAPROXY_VERSIONS, haproxyBinary } from '../../../../support/haproxy.ts';
import { freePort } from '../../../../support/ports.ts';
import fc, { anyCharacter } from '../../../../support/properties.ts';
import { until } from '../../../../support/until.ts';
import { echoes, echoOf, fixture, issue, openWebSocket, SECRET_HASH } from './fixture.ts';
import type { RealProxy, Reply } from './real-proxy.ts';
import { serviceOf, updateOf } from './updates.ts';

type Options = Readonly<Record<string, string>>;

const BEHIND_BALANCER = { settings: HttpIngressSettings.create({ trustedProxies: ['127.0.0.1'] }) };
const POLICY = `default-src 'self' "a b"; report-uri /r?a=%20,b;%[src] \${HOME} \\n #x |y <<z`;

/** Returns the labels of routes that answer over HTTP. The routes are named r0, r1 and so on. */
function labelsOf(port: number, routes: readonly Options[]): Options {
  return Object.fromEntries(
    routes.flatMap((options, index) =>
      Object.entries({ host: 'a.test', port: `${port}`, redirect: 'false', ...options }).map(
        ([option, value]) => [`shoal.http.r${index}.${option}`, value],
      ),
    ),
  );
}

function service(port: number, ...options: Options[]) {
  const labels = labelsOf(port, options);
  if (routeErrors(labels).length > 0) throw new Error(routeErrors(labels).join());
  const hashes = { ann: SECRET_HASH };
  return serviceOf(
    routesOf(labels).map((route) =>
      route.basicAuth ? { ...route, basicAuth: { ...route.basicAuth, hashes } } : route,
    ),
  );
}

/** Starts task 1 on another port. */
async function serve(t: ExecutionContext, listener: RequestListener): Promise<number> {
  const port = await freePort();
  // Without the timeout, the task cannot close an idle connection just as the proxy reuses it.
  const server = createServer({ keepAliveTimeout: 0 }, listener).listen(port, '127.0.0.1');
  t.teardown(() => server.close().closeAllConnections());
  await once(server, 'listening');
  return port;
}

/** Returns the response as soon as its headers have arrived. */
async function open(
  real: RealProxy,
  host: string,
  path: string,
  encoding = 'gzip',
): Promise<IncomingMessage> {
  const headers = { host, 'accept-encoding': encoding };
  const [response] = await once(
    request({ host: '127.0.0.1', port: real.httpPort, path, agent: false, headers }).end(),
    'response',
  );
  return response;
}

const corsOf = ({ headers }: Reply) =>
  Object.fromEntries(
    Object.entries(headers).flatMap(([name, value]) =>
      name.startsWith('access-control-') ? [[name.slice('access-control-'.length), value]] : [],
    ),
  );

test('sets and removes headers, and changes them without a reload', async (t) => {
  const { real, port } = await fixture(t);
  const apply = (options: Options) =>
    real.proxy.apply(updateOf({ a: service(port, options, { host: 'b.test' }) }));
  await apply({
    'request-headers': `X-Policy: ${POLICY}\nX-User:\nX-Forwarded-Proto: https`,
    'response-headers': `Content-Security-Policy: ${POLICY}\nDate:`,
  });
  const headers = {
    'x-policy': 'own',
    x_policy: 'own',
    'x-user': 'root',
    X_User: 'root',
    'x-other': 'kept',
  };
  const reply = await real.send('a.test', '/', { headers });
  t.like(echoOf(reply).headers, {
    'x-policy': POLICY,
    x_policy: undefined,
    'x-user': undefined,
    x_user: undefined,
    'x-other': 'kept',
    'x-forwarded-proto': 'https',
  });
  t.like(reply.headers, { 'content-security-policy': POLICY, date: undefined });
  const other = await real.send('b.test', '/', { headers });
  t.is(echoOf(other).headers['x-user'], 'root');
  t.is(other.headers['content-security-policy'], undefined);

  await apply({ 'response-headers': 'X-New: 1' });
  t.like((await real.send('a.test')).headers, {
    'x-new': '1',
    'content-security-policy': undefined,
  });
  t.is((await real.processes()).reloads, 0);
});

test('the largest headers also fit into a message whose body fills the buffer', async (t) => {
  const { real } = await fixture(t);
  const body = 'x'.repeat(1_000_000);
  const port = await serve(t, (incoming, response) => {
    incoming
      .resume()
      .on('end', () =>
        response.setHeader('x-seen', `${incoming.headers['x-a0']?.length}`).end(body),
      );
  });
  const lines = Array.from({ length: 32 }, (_, index) => `X-A${index}: ${'v'.repeat(120)}`).join(
    '\n',
  );
  await real.proxy.apply(
    updateOf({ a: service(port, { 'request-headers': lines, 'response-headers': lines }) }),
  );
  for (let round = 0; round < 5; round++) {
    const { headers } = await real.send('a.test', '/', { method: 'POST', body });
    t.like(headers, { 'x-seen': '120', 'x-a31': 'v'.repeat(120) });
  }
});

test('any accepted header arrives unchanged, and affects nothing else', async (t) => {
  const { real } = await fixture(t);
  let received: string[] = [];
  const port = await serve(t, (incoming, response) => {
    received = incoming.rawHeaders;
    response.sendDate = false;
    response.end();
  });
  const piece = fc.oneof(
    fc.constantFrom(...'\r\n\0\t "\'\\%$#;,:|{}()[]<&'),
    fc.constantFrom(
      '%[src]',
      '%ci',
      '; shutdown frontend http;',
      '<<',
      '\r\nX-Injected: 1',
      '\nX-Injected: 1',
      ']]',
      '\u0085',
      '\u2028',
    ),
    fc.string({ unit: anyCharacter, maxLength: 3 }),
    fc.string({ maxLength: 5 }),
  );
  const text = fc.array(piece, { maxLength: 6 }).map((pieces) => pieces.join(''));
  const name = fc.oneof(
    { weight: 4, arbitrary: fc.stringMatching(/^[a-z!#$%&'*+.^`|~]{1,8}$/) },
    text,
  );
  const pairsOf = (raw: readonly string[]) =>
    raw.flatMap((each, index) =>
      index % 2 ? [] : `${each.toLowerCase()}=${Buffer.from(raw[index + 1] ?? '', 'latin1')}`,
    );
  const exchange = async () => {
    const response = await open(real, 'a.test', '/');
    await buffer(response);
    return [pairsOf(received), pairsOf(response.rawHeaders)].map((pairs) => pairs.sort());
  };
  await real.proxy.apply(updateOf({ a: service(port, {}) }));
  const plain = await exchange();
  let accepted = 0;
  await fc.assert(
    fc.asyncProperty(name, text, async (suffix, value) => {
      // The changes bypass the managers' parser, so that only the proxy's own checks apply.
      const changes = [{ name: `x-t${suffix}`, value: `<${value}>` }];
      const routes = service(port, {}).routes.routes.map((route) => ({
        ...route,
        requestHeaders: changes,
        responseHeaders: changes,
      }));
      await real.proxy.apply(updateOf({ a: serviceOf(routes) }));
      const isValid = /^[a-z0-9!#$%&'*+.^_`|~-]*$/.test(suffix) && !/(?!\t)\p{Cc}/u.test(value);
      if (!isValid) return void t.is((await real.send('a.test')).status, 404);
      accepted++;
      t.deepEqual(
        await exchange(),
        plain.map((pairs) => [...pairs, `x-t${suffix}=<${value}>`].sort()),
      );
    }),
    { numRuns: 200 },
  );
  t.true(accepted > 20);
  t.is((await real.processes()).reloads, 0);
});

test('finds the client and its port in the headers of a trusted proxy', async (t) => {
  const { real, port } = await fixture(t);
  const routes = service(port, {}, { host: 'b.test', path: '/b', 'strip-prefix': '/b' });
  await real.proxy.apply(updateOf({ a: routes }, BEHIND_BALANCER));
  const received = async (headers: Options, host = 'a.test') =>
    echoOf(await real.send(host, '/b', { headers })).headers;
  for (const [sent, client] of [
    ['[2001:db8::1]:4711', '2001:db8::1'],
    ['[2001:db8::1]', '2001:db8::1'],
    ['2001:db8::1:80', '2001:db8::1:80'],
    ['192.0.2.1:4711', '192.0.2.1'],
    ['192.0.2.9, [2001:db8::1]:4711, 127.0.0.1:80', '2001:db8::1'],
    ['192.0.2.9, unknown', '127.0.0.1'],
    ['192.0.2.9, [nonsense]:80', '127.0.0.1'],
  ] as const) {
    t.like(
      await received({ 'x-forwarded-for': sent }),
      { 'x-forwarded-for': client, 'x-real-ip': client },
      sent,
    );
  }
  t.is((await received({ 'x-real-ip': '192.0.2.1' }))['x-real-ip'], '192.0.2.1');
  for (const [host, headers, expected] of [
    ['a.test', {}, '80'],
    ['a.test:', {}, '80'],
    ['a.test:8080', {}, '8080'],
    ['b.test:8080', {}, '8080'],
    ['a.test', { 'x-forwarded-proto': 'https' }, '443'],
    ['a.test:8080', { 'x-forwarded-host': 'outer.test:8443' }, '8443'],
  ] as const) {
    t.is((await received(headers, host))['x-forwarded-port'], expected, host);
  }
  const nested = await received({ 'x-forwarded-prefix': '/outer/' }, 'b.test');
  t.is(nested['x-forwarded-prefix'], '/outer/b');
});

test('adds HSTS over HTTPS only, also to the responses of the proxy', async (t) => {
  const { real, port } = await fixture(t);
  const { ca, certificates } = issue('a.test');
  const hsts = '180d subdomains';
  await real.proxy.apply(
    updateOf(
      { a: service(port, { hsts }, { hsts, path: '/in', allow: '10.0.0.1' }) },
      { certificates },
    ),
  );
  const header = async (path: string, options = {}) => {
    const { status, headers } = await real.send('a.test', path, options);
    return [status, headers['strict-transport-security']];
  };
  const value = 'max-age=15552000; includeSubDomains';
  t.deepEqual(await header('/', { ca, servername: 'a.test' }), [200, value]);
  t.deepEqual(await header('/in', { ca, servername: 'a.test' }), [403, value]);
  t.deepEqual(await header('/'), [200, undefined]);
});

test('answers preflights before authentication, and allows only the listed origins', async (t) => {
  const { real } = await fixture(t);
  const port = await serve(t, (_, response) =>
    response.writeHead(200, { 'access-control-allow-origin': '*', vary: 'Accept' }).end('task'),
  );
  await real.proxy.apply(
    updateOf({
      a: service(
        port,
        {
          'basic-auth': 'users',
          'cors-origins': 'https://app.test, https://*.example.com:8443',
          'cors-methods': 'get,put',
          'cors-headers': 'Authorization',
          'cors-expose-headers': 'ETag,Link',
          'cors-credentials': 'true',
          'cors-max-age': '10m',
        },
        { host: 'open.test', 'cors-origins': '*' },
        { host: 'other.test', 'cors-origins': 'https://other.test' },
      ),
    }),
  );
  const preflight = (host: string, origin: string) =>
    real.send(host, '/', {
      method: 'OPTIONS',
      headers: {
        origin,
        'access-control-request-method': 'PUT',
        'access-control-request-headers': 'x-a,x-b',
      },
    });
  for (const origin of ['https://app.test', 'https://a.example.com:8443']) {
    const allowed = { 'allow-origin': origin, 'allow-credentials': 'true' };
    const answer = await preflight('a.test', origin);
    t.is(answer.status, 204);
    t.deepEqual(corsOf(answer), {
      ...allowed,
      'allow-methods': 'GET, PUT',
      'allow-headers': 'Authorization',
      'max-age': '600',
    });
    const reply = await real.send('a.test', '/', { auth: 'ann:secret', headers: { origin } });
    t.deepEqual(corsOf(reply), { ...allowed, 'expose-headers': 'ETag, Link' });
    t.is(reply.headers.vary, 'Accept, Origin');
    const refused = await real.send('a.test', '/', { method: 'OPTIONS', headers: { origin } });
    t.deepEqual([refused.status, corsOf(refused)['allow-origin']], [401, origin]);
  }
  for (const origin of [
    'null',
    'http://app.test',
    'https://app.test.evil.test',
    'https://app.test, https://evil.test',
    'https://other.test',
    'https://example.com:8443',
    'https://a.example.com',
    'https://a.b.example.com:8443',
    'https://*.example.com:8443',
  ]) {
    t.deepEqual(corsOf(await preflight('a.test', origin)), {}, origin);
    t.deepEqual(
      corsOf(await real.send('a.test', '/', { auth: 'ann:secret', headers: { origin } })),
      {},
      origin,
    );
  }
  t.deepEqual(corsOf(await preflight('open.test', 'null')), {
    'allow-origin': '*',
    'allow-methods': 'GET, HEAD, POST, PUT, PATCH, DELETE',
    'allow-headers': 'x-a,x-b',
  });
  t.is((await real.send('open.test', '/', { method: 'OPTIONS' })).body, 'task');
});

test('expands * in the CORS lists, and does not count preflights toward a rate limit', async (t) => {
  const { real, port } = await fixture(t);
  const origin = 'https://app.test';
  const lists = { 'cors-methods': '*', 'cors-headers': 'X-A, *', 'cors-expose-headers': '*' };
  await real.proxy.apply(
    updateOf({
      a: service(port, {
        ...lists,
        'cors-origins': origin,
        'cors-credentials': 'true',
        'rate-limit': '1/h',
      }),
    }),
  );
  const headers = {
    origin,
    'access-control-request-method': 'PATCH',
    'access-control-request-headers': 'authorization,x-b',
  };
  for (const status of [200, 429]) {
    const preflight = await real.send('a.test', '/', { method: 'OPTIONS', headers });
    t.is(preflight.status, 204);
    t.like(corsOf(preflight), { 'allow-methods': 'PATCH', 'allow-headers': 'authorization,x-b' });
    const reply = await real.send('a.test', '/', { method: 'PATCH', headers: { origin } });
    t.is(reply.status, status);
    t.regex(`${corsOf(reply)['expose-headers']}`, status === 200 ? /\bdate\b/ : /\bretry-after\b/);
  }
});

test('a client cannot mark the headers of the proxy as hop-by-hop', async (t) => {
  const { real, port } = await fixture(t);
  await real.proxy.apply(updateOf({ a: service(port, {}) }));
  for (const connection of ['close, X-Real-IP', 'x-real-ip, Upgrade']) {
    const { headers } = echoOf(await real.send('a.test', '/', { headers: { connection } }));
    t.notRegex(headers.connection ?? '', /real-ip/i, connection);
  }
});

test('redirects with the rest of the path and the query, also without a task', async (t) => {
  const { real, port } = await fixture(t);
  const { routes } = service(
    port,
    { host: 'www.a.test', 'redirect-to': 'https://a.test' },
    { path: '/old', 'redirect-to': 'http://b.test:8080/new/ temporary' },
    { host: '*.c.test', 'redirect-to': 'https://www.c.test/app' },
    { path: '/in', 'redirect-to': 'https://b.test', allow: '10.0.0.1' },
  ).routes;
  await real.proxy.apply(updateOf({ a: serviceOf(routes, [], { hold: true }) }));
  for (const [host, path, status, location] of [
    ['www.a.test', '/', 308, 'https://a.test/'],
    ['WWW.a.test:80', '/a%20b/|c?d=%0d%0a&e=|/', 308, 'https://a.test/a%20b/|c?d=%0d%0a&e=|/'],
    ['www.a.test', '//evil.test/@x', 308, 'https://a.test//evil.test/@x'],
    ['a.test', '/old', 307, 'http://b.test:8080/new'],
    ['a.test', '/old?a', 307, 'http://b.test:8080/new?a'],
    ['a.test', '/old/old/', 307, 'http://b.test:8080/new/old/'],
    ['a.test', '/old.evil.test', 404, undefined],
    ['a.test', '/in', 403, undefined],
    ['x.c.test', '/app', 308, 'https://www.c.test/app/app'],
    ['www.c.test', '/apple', 308, 'https://www.c.test/app/apple'],
    ['www.c.test', '/app', 508, undefined],
    ['WWW.c.test', '/app/a?b', 508, undefined],
  ] as const) {
    const reply = await real.send(host, path);
    t.deepEqual([reply.status, reply.headers.location], [status, location], path);
  }
  t.is(real.heldSignals, 0);
});

test('strips a prefix, without opening a way around a guard', async (t) => {
  const { real, port } = await fixture(t);
  const strip = { 'strip-prefix': '/api' };
  await real.proxy.apply(
    updateOf({
      a: service(
        port,
        { path: '/api', ...strip },
        { path: '/api/admin', ...strip, 'basic-auth': 'users' },
      ),
    }),
  );
  for (const [path, url] of [
    ['/api', '/'],
    ['/api/', '/'],
    ['/api?a=/api', '/?a=/api'],
    ['/api/api/a%2Fb?c=%20|', '/api/a%2Fb?c=%20|'],
    ['/api//a', '//a'],
    ['/api/admin/a', '/admin/a'],
  ]) {
    const echo = echoOf(
      await real.send('a.test', path, {
        auth: 'ann:secret',
        headers: { 'x-forwarded-prefix': '/own' },
      }),
    );
    t.deepEqual([echo.url, echo.headers['x-forwarded-prefix']], [url, '/api']);
  }
  t.is((await real.send('a.test', '/api/admin')).status, 401);
  for (const path of [
    '/api//admin',
    '/api/%61dmin',
    '/api/a/../admin',
    '/api/../admin',
    '/api/ADMIN',
  ]) {
    t.is((await real.send('a.test', path)).status, 400, path);
  }
});

test('signals a request that was held before shoald connected to the worker', async (t) => {
  const { real, port } = await fixture(t);
  const ready = service(port, {});
  const idle = updateOf({ a: serviceOf(ready.routes.routes, [], { hold: true }) });
  await real.proxy.apply(idle);
  await real.reopen();
  const pending = real.send('a.test');
  await until('a held request', async () =>
    (await real.command('show table held')).includes('conn_cur=1'),
  );
  await real.proxy.apply(idle);
  await until('the signal', async () => real.heldSignals > 0);
  await real.proxy.apply(updateOf({ a: ready }));
  t.is((await pending).status, 200);
});

for (const version of HAPROXY_VERSIONS) {
  test(`${version}: a held request that a reload relays is changed only once`, async (t) => {
    const { real, port } = await fixture(t, haproxyBinary(version));
    const ready = service(port, { path: '/api', 'strip-prefix': '/api', 'cors-origins': '*' });
    await real.proxy.apply(updateOf({ a: serviceOf(ready.routes.routes, [], { hold: true }) }));
    const pending = real.send('a.test', '/api/api/a');
    await until('a held request', async () => real.heldSignals > 0);
    await real.proxy.apply(
      updateOf({ b: service(port, { host: 'b.test', 'basic-auth': 'users' }) }),
    );
    t.is((await real.processes()).reloads, 1);
    await real.proxy.apply(updateOf({ a: ready }));
    const reply = await pending;
    t.like(echoOf(reply), { url: '/api/a', headers: { 'x-forwarded-prefix': '/api' } });
    t.is(reply.headers.vary, 'Origin');
  });
}

test('compresses text but no stream, and only on the routes that ask for it', async (t) => {
  const { real } = await fixture(t);
  const body = 'some text '.repeat(1000);
  const port = await serve(t, ({ url = '' }, response) => {
    const [type = '', kind] = url.slice(1).split('?');
    response.setHeader('content-type', type);
    if (kind === 'encoded') response.setHeader('content-encoding', 'br');
    if (kind === 'no-transform') response.setHeader('cache-control', kind);
    if (kind === 'endless') response.write('data: 1\n\n');
    else response.end(body);
  });
  const apply = (compress: string) =>
    real.proxy.apply(updateOf({ a: service(port, { compress }, { host: 'b.test' }) }));
  const encodingOf = async (host: string, path: string, accepted?: string) => {
    const response = await open(real, host, path, accepted);
    const encoding = response.headers['content-encoding'];
    const bytes = await buffer(response);
    t.is(`${encoding === 'gzip' ? gunzipSync(bytes) : bytes}`, body);
    return encoding;
  };
  await apply('false');
  t.is(await encodingOf('a.test', '/text/html'), undefined);
  await apply('true');
  t.is(await encodingOf('a.test', '/text/html;charset=utf-8'), 'gzip');
  t.is(await encodingOf('a.test', '/application/json'), 'gzip');
  t.is(await encodingOf('a.test', '/text/html', 'identity'), undefined);
  t.is(await encodingOf('a.test', '/text/html?encoded'), 'br');
  t.is(await encodingOf('a.test', '/text/html?no-transform'), undefined);
  t.is(await encodingOf('a.test', '/image/png'), undefined);
  t.is(await encodingOf('b.test', '/text/html'), undefined);
  for (const type of [
    'text/event-stream',
    'application/grpc',
    'application/grpc-web+json',
    'application/x-ndjson',
  ]) {
    const response = await open(real, 'a.test', `/${type}?endless`);
    t.is(`${await once(response, 'data')}`, 'data: 1\n\n');
    response.destroy();
  }
  await real.reopen();
  await apply('true');
  t.is(await encodingOf('a.test', '/text/html'), 'gzip');
  await apply('false');
  t.is(await encodingOf('a.test', '/text/html'), undefined);
  t.is((await real.processes()).reloads, 0);
});

for (const version of HAPROXY_VERSIONS) {
  test(`${version}: compression keeps conditional requests, ranges and caches correct`, async (t) => {
    const { real } = await fixture(t, haproxyBinary(version));
    let received: IncomingMessage['headers'] = {};
    // The query has the task's response headers.
    const port = await serve(t, ({ url = '', headers }, response) => {
      received = headers;
      const own = Object.fromEntries(new URLSearchParams(url.slice(2)));
      const { etag = '"v1"' } = own;
      response
        .writeHead(headers['if-none-match']?.includes(etag) ? 304 : 200, {
          ...{ etag, 'content-type': 'text/plain', 'accept-ranges': 'bytes' },
          ...{ 'repr-digest': 'sha-256=:AA==:', 'content-digest': 'sha-256=:AA==:', ...own },
        })
        .end('text '.repeat(500));
    });
    await real.proxy.apply(
      updateOf({ a: service(port, { compress: 'true' }, { host: 'b.test' }) }),
    );
    const send = async (headers: Options, path = '/', host = 'a.test') => {
      const reply = await real.send(host, path, { headers });
      return { status: reply.status, ...reply.headers };
    };
    const gzip = { 'accept-encoding': 'gzip' };
    const tag = 'W/"v1-shoal-gzip"';
    const vary = 'Accept-Encoding';
    const noBytes = {
      'accept-ranges': undefined,
      'repr-digest': undefined,
      'content-digest': undefined,
    };
    t.like(await send(gzip), { 'content-encoding': 'gzip', etag: tag, vary, ...noBytes });
    t.like(await send(gzip, '/?etag=W/"v1"'), { 'content-encoding': 'gzip', etag: 'W/"v1"' });
    t.like(await send({}), { etag: '"v1"', vary, 'accept-ranges': 'bytes' });
    t.like(await send({}, '/?vary=Cookie'), { vary: `Cookie, ${vary}` });
    t.like(await send({}, '/?vary=Cookie,accept-encoding'), { vary: 'Cookie,accept-encoding' });
    t.like(await send(gzip, '/?content-type=image/png'), { etag: '"v1"', vary: undefined });
    t.like(await send({ 'if-none-match': tag }), { status: 304, etag: tag, vary, ...noBytes });
    t.like(await send({ 'if-none-match': 'W/"v0-shoal-gzip", "v1"' }), {
      status: 304,
      etag: '"v1"',
    });

    const range = 'bytes=9-';
    for (const [sent, expected] of [
      [{ 'if-match': tag }, { 'if-match': '"v1"' }],
      [{ 'if-match': 'W/"v1"' }, { 'if-match': 'W/"v1"' }],
      [{ 'if-match': `W/"a", ${tag}, "b,c-shoal-gzip"` }, { 'if-match': 'W/"a","v1","b,c"' }],
      [{ if: `(<urn:a> [${tag}]) (["b"] [${tag}])` }, { if: '(<urn:a> ["v1"]) (["b"] ["v1"])' }],
      [{ range, 'if-range': '"v1"' }, { range }],
      [{ range, 'if-range': tag }, { range: undefined }],
      [{ range, 'if-match': tag }, { range: undefined }],
    ] as const) {
      await send(sent);
      t.like(received, expected);
    }
    t.like(await send({ ...gzip, 'if-match': tag }, '/', 'b.test'), { vary: undefined });
    t.is(received['if-match'], tag);
  });

  test(`${version}: a browser is redirected from a stripped prefix to its directory`, async (t) => {
    const { real, port } = await fixture(t, haproxyBinary(version));
    const routes = service(
      port,
      { path: '/a/app', 'strip-prefix': '/a/app' },
      { path: '/b/page', 'strip-prefix': '/b' },
    );
    await real.proxy.apply(updateOf({ a: routes }));
    const headers = { accept: 'text/html,*/*;q=0.8' };
    const locationOf = async (path: string, method = 'GET') => {
      const reply = await real.send('a.test', path, { method, headers });
      t.is(reply.status, reply.headers.location ? 307 : 200);
      return reply.headers.location;
    };
    t.is(await locationOf('/a/app'), './app/');
    t.is(await locationOf('/a/app?b=/c?d'), './app/?b=/c?d');
    t.is(await locationOf('/a/app', 'POST'), undefined);
    for (const path of ['/a/app/', '/a/app/x', '/b/page']) t.is(await locationOf(path), undefined);
  });

  test(`${version}: a client that leaves a waiting request causes no error`, async (t) => {
    const { real, port } = await fixture(t, haproxyBinary(version));
    const asked: ServerResponse[] = [];
    const authPort = await serve(t, (_, response) => asked.push(response));
    const { routes } = service(port, {}).routes;
    const auth = service(authPort, { host: 'auth.test' }).routes.routes;
    await real.proxy.apply(
      updateOf({
        a: serviceOf(routes, [], { hold: true }),
        b: service(port, { host: 'b.test', 'forward-auth': `http://sso:${authPort}/` }),
        sso: serviceOf(auth, [1], { serviceName: 'sso' }),
      }),
    );
    const sockets = ['a.test', 'b.test'].map((host) => {
      const socket = connect(real.httpPort, '127.0.0.1').resume();
      socket.write(`GET /hang HTTP/1.1\r\nhost: ${host}\r\n\r\n`);
      return socket;
    });
    await until('both requests', async () => real.heldSignals > 0 && asked.length > 0);
    const closed = Promise.all(sockets.map((socket) => once(socket.end(), 'close')));
    // Later versions notice that the client has left only once the request has stopped waiting.
    if (version === '2.6') await closed;
    asked[0]?.end();
    await real.proxy.apply(updateOf({ a: serviceOf(routes) }));
    await closed;
    await real.settle();
    const { routes: samples } = await real.proxy.sample();
    t.deepEqual(
      samples.filter(({ errors }) => errors > 0),
      [],
    );
  });
}

test('a WebSocket and a gRPC stream pass a route with all options that change messages', async (t) => {
  const { real, port } = await fixture(t);
  const rpcPort = await freePort();
  const server = createHttp2Server().on('stream', (stream, headers) => {
    stream.respond(
      { 'content-type': 'application/grpc', 'x-path': headers[':path'] },
      { waitForTrailers: true },
    );
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' })).pipe(stream);
  });
  await once(server.listen(rpcPort, '127.0.0.1'), 'listening');
  t.teardown(() => server.close());
  const options = {
    compress: 'true',
    'request-headers': 'X-A: 1',
    'response-headers': 'X-B: 2',
    'cors-origins': '*',
    'rate-limit': '10/s',
  };
  const rpc = {
    host: 'rpc.test',
    port: `${rpcPort}`,
    protocol: 'grpc',
    path: '/v1',
    'strip-prefix': '/v1',
  };
  const { ca, certificates } = issue('rpc.test');
  await real.proxy.apply(
    updateOf({ a: service(port, options, { ...options, ...rpc }) }, { certificates }),
  );
  const socket = await openWebSocket(real, 'a.test');
  t.true(await echoes(socket));
  socket.terminate();

  const client = connectHttp2(`https://127.0.0.1:${real.httpsPort}`, {
    ca,
    servername: 'rpc.test',
  });
  t.teardown(() => client.destroy());
  const call = client.request({
    ':method': 'POST',
    ':authority': 'rpc.test',
    ':path': '/v1/Echo',
    'accept-encoding': 'gzip',
    'content-type': 'application/grpc',
    te: 'trailers',
  });
  call.write('message');
  const [[headers], [data]] = await Promise.all([once(call, 'response'), once(call, 'data')]);
  t.like(headers, { 'x-path': '/Echo', 'x-b': '2', 'content-encoding': undefined });
  t.is(`${data}`, 'message');
  t.like((await once(call.end(), 'trailers'))[0], { 'grpc-status': '0' });
});

test('limits the rate of each client on each route', async (t) => {
  const { real, port } = await fixture(t);
  const limit = { 'rate-limit': '1/h burst 3' };
  const apply = (first: Options) =>
    real.proxy.apply(
      updateOf({ a: service(port, first, { host: 'b.test', ...limit }) }, BEHIND_BALANCER),
    );
  const send = (host: string, client: string) =>
    real.send(host, '/', { headers: { 'x-forwarded-for': client } });
  const statuses = async (host: string, ...clients: string[]) => {
    const all = [];
    for (const client of clients) all.push((await send(host, client)).status);
    return all;
  };
  await apply(limit);
  const four = Array<string>(4).fill('192.0.2.1');
  t.deepEqual(await statuses('a.test', ...four, '192.0.2.2'), [200, 200, 200, 429, 200]);
  t.deepEqual(await statuses('b.test', ...four), [200, 200, 200, 429]);
  t.deepEqual(
    await statuses(
      'a.test',
      '2001:db8::1',
      '2001:db8::2',
      '2001:db8::3',
      '2001:db8::4',
      '2001:db8:0:1::1',
    ),
    [200, 200, 200, 429, 200],
  );
  const retryAfter = Number((await send('a.test', '192.0.2.1')).headers['retry-after']);
  t.true(retryAfter > 3000 && retryAfter <= 3600, `${retryAfter}`);

  await apply({ 'rate-limit': '5/s burst 1' });
  // A token can return between two polls, so each poll sends several requests at once.
  await until('a rejection', async () => {
    const responses = await Promise.all(four.map((client) => send('a.test', client)));
    return responses.some(({ status }) => status === 429);
  });
  await until('a new token', async () => (await send('a.test', '192.0.2.1')).status === 200);
  t.is((await real.processes()).reloads, 0);
});

test('a flood of clients evicts only the entries of its own route', async (t) => {
  const { real, port } = await fixture(t);
  const limit = { 'rate-limit': '1/h', 'redirect-to': 'https://c.test' };
  await real.proxy.apply(
    updateOf({ a: service(port, limit, { host: 'b.test', ...limit }) }, BEHIND_BALANCER),
  );
  const statuses = () =>
    Promise.all(['a.test', 'b.test'].map(async (host) => (await real.send(host)).status));
  t.deepEqual(await statuses(), [308, 308]);
  t.deepEqual(await statuses(), [429, 429]);
  const flood = Array.from(
    { length: 20_001 },
    (_, index) =>
      `GET / HTTP/1.1\r\nHost: a.test\r\nX-Forwarded-For: 10.0.${index >> 8}.${index & 255}\r\n${index === 20_000 ? 'Connection: close\r\n' : ''}\r\n`,
  );
  const socket = connect(real.httpPort, '127.0.0.1');
  socket.write(flood.join(''));
  t.is(`${await buffer(socket)}`.split(' 308 ').length - 1, flood.length);
  t.deepEqual(await statuses(), [308, 429]);
});

for (const version of HAPROXY_VERSIONS) {
  test(`${version}: a probe reaches the task, and is not counted`, async (t) => {
    const { real, port } = await fixture(t, haproxyBinary(version));
    await real.proxy.apply(updateOf({ a: service(port, { 'basic-auth': 'users' }) }));
    const received: IncomingMessage[] = [];
    const recording = await serve(t, (request, response) => {
      received.push(request);
      response.end();
    });
    const http2 = createHttp2Server((_request, response) => response.writeHead(204).end());
    const h2cPort = await freePort();
    await once(http2.listen(h2cPort, '127.0.0.1'), 'listening');
    t.teardown(() => http2.close());
    const probe = (fields: object, timeoutMs?: number) =>
      sendProbe(
        `${real.socketDirectory}/probe`,
        {
          address: '127.0.0.1',
          port,
          protocol: 'http',
          host: 'a.test',
          path: '/',
          headers: [],
          ...fields,
        },
        new AbortController().signal,
        timeoutMs,
      ).then(({ status }) => status);
    t.is(await probe({ port: recording, headers: [{ name: 'x-tenant', value: 'shop' }] }), 200);
    t.like(received[0]?.headers, {
      host: 'a.test',
      'x-tenant': 'shop',
      'x-shoal-probe-address': undefined,
    });
    t.is(await probe({ address: '127.0.0.2', path: '/fail' }), 500);
    t.is(await probe({ port: h2cPort, protocol: 'h2c' }), 204);
    t.is(await probe({ port: await freePort() }), 502);
    t.is(
      await probe({ port: await serve(t, (_, response) => response.writeHead(503).end()) }),
      503,
    );
    const closing = await serve(t, ({ socket }) => socket.destroy());
    for (const other of [recording, closing])
      t.is(await probe({ port: other, protocol: 'h2c' }), 502, 'a server without HTTP/2');
    t.is(await probe({ path: '/hang' }, 200), 0);
    t.deepEqual((await real.proxy.sample()).routes, []);
  });

  test(`${version}: a sample has the requests that wait for their response`, async (t) => {
    const { real } = await fixture(t, haproxyBinary(version));
    let waiting = 0;
    const port = await serve(t, () => void waiting++);
    await real.proxy.apply(updateOf({ a: service(port, {}) }));
    for (const _ of [1, 2, 3]) real.send('a.test').catch(() => undefined);
    await until('the requests', async () => waiting === 3);
    t.like((await real.proxy.sample()).routes[0], { requests: 0, unanswered: 3 });
    t.is((await real.proxy.sample()).routes[0]?.unanswered, undefined);
  });
}
