import { once } from 'node:events';
import { Agent } from 'node:http';
import { connect as connectHttp2, createServer as createHttp2Server } from 'node:http2';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import test from 'ava';
import { HttpIngressSettings } from '../../../../../shared/gen/shoal/v1/ingress.ts';
import { LATENCY_BOUNDS_MS } from '../../../../../shared/model/http/latency.ts';
import { freePort } from '../../../../support/ports.ts';
import { until } from '../../../../support/until.ts';
import { echoOf, fixture, issue, SECRET_HASH } from './fixture.ts';
import { routeOf, serviceOf, updateOf } from './updates.ts';

const login = (credentials: string) => ({
  headers: { authorization: `Basic ${btoa(credentials)}` },
});

test.serial('routes by host name, wildcard and longest path prefix', async (t) => {
  const { real, port } = await fixture(t);
  await real.proxy.apply(
    updateOf(
      {
        site: serviceOf(
          [routeOf('a.test', port), routeOf('only.w.test', port, { name: 'x', path: '/x' })],
          [1],
        ),
        api: serviceOf([routeOf('a.test', port, { path: '/api' })], [2]),
        v2: serviceOf([routeOf('a.test', port, { path: '/api/v2' })], [3]),
        wild: serviceOf(
          [routeOf('*.w.test', port), routeOf('plain.test', port, { name: 'p' })],
          [4],
        ),
        empty: serviceOf([routeOf('empty.test', port)], []),
      },
      { complete: true },
    ),
  );
  for (const [host, path, expected] of [
    ['a.test', '/', 1],
    ['A.Test.:8080', '/apiary', 1],
    ['a.test', '/api', 2],
    ['a.test', '/api?x=/v2/../', 2],
    ['a.test', '/api/A%20b//c', 2],
    ['a.test', '/api/v2/x', 3],
    ['x.w.test', '/', 4],
    ['plain.test:80', '/a/../b', 4],
    ['PLAIN.test.', '/', 4],
    ['only.w.test', '/x', 1],
    ['only.w.test', '/', 404],
    ['only.w.test', '/x/../internal', 400],
    ['x.y.w.test', '/', 404],
    ['w.test', '/', 404],
    ['empty.test', '/', 503],
  ] as const) {
    const reply = await real.send(host, path);
    t.is(reply.status === 200 ? echoOf(reply).task : reply.status, expected, host + path);
    if (reply.status === 200) t.is(echoOf(reply).url, path);
  }
  // HAProxy 3.0 rejects this host name before any rule runs.
  t.true([400, 404].includes((await real.send('a.test/api')).status));
  t.true([400, 404].includes((await real.send('plain.test:80@other.test')).status));
  t.regex((await real.send('w.test')).body, /^No route matches/);
  t.regex((await real.send('empty.test')).body, /no task that is ready/);
});

test.serial('no spelling of a path bypasses the guards of its route', async (t) => {
  const { real, port } = await fixture(t);
  const allow = ['192.0.2.0/24'];
  await real.proxy.apply(
    updateOf(
      {
        site: serviceOf([
          routeOf('a.test', port),
          routeOf('a.test', port, { name: 'admin', path: '/admin', allow }),
          routeOf('a.test', port, { name: 'open', path: '/admin/open' }),
          routeOf('a.test', port, { name: 'mixed', path: '/Mixed', allow }),
        ]),
      },
      { complete: true },
    ),
  );
  const expected = {
    200: ['/administrator', '/admin/open/A', '/a%2Fb', '/x//admin', '/.hidden'].concat(
      ['.%23notes', '.%3F', '.;1/a', '...', '..a', 'a..;1'].map((name) => `/files/${name}`),
    ),
    403: ['/admin', '/admin/', '/admin/X', '/admin/%6fpen', '/Mixed/x', '/admin/.%23notes'],
    400: [
      ...[
        '/a/../admin',
        '//admin',
        '/./admin',
        '/%61dmin',
        '/admin%2fx',
        '/ADMIN',
        '/admin;x',
        '/mixed',
      ],
      ...[
        '/a/%2e%2E/admin',
        '/admin/open/..',
        '/admin/open/..;/x',
        '/\\admin',
        '/admin%00',
        '/%zz',
      ],
      ...['/;x%2fy/admin', '/%61dmin/open', '/admin%3f'],
      ...['/.;x/admin', '/.%23/.%3f//admin', '/admin/open/..%23', '/admin/open/..%3f', '/a/.'],
    ],
  };
  for (const [status, paths] of Object.entries(expected)) {
    for (const path of paths) t.is((await real.send('a.test', path)).status, Number(status), path);
  }
  // Without capitals in a guarded prefix, ordinary paths of unguarded routes skip the general rules.
  const lowercase = [
    routeOf('a.test', port),
    routeOf('a.test', port, { name: 'admin', path: '/admin', allow }),
    routeOf('a.test', port, { name: 'open', path: '/admin/open' }),
    routeOf('a.test', port, { name: 'secure', path: '/secure', redirect: true }),
  ];
  await real.proxy.apply(updateOf({ site: serviceOf(lowercase) }));
  for (const [status, paths] of Object.entries({ ...expected, 308: ['/secure/x'] })) {
    for (const path of paths.filter((each) => !/mixed/i.test(each))) {
      for (const host of ['a.test', 'a.test:80'])
        t.is((await real.send(host, path)).status, Number(status), host + path);
    }
  }
  t.like(echoOf(await real.send('a.test', '/admin/open')).headers, {
    'x-forwarded-for': '127.0.0.1',
  });
});

test.serial('serves HTTPS, redirects to it, and answers ACME challenges', async (t) => {
  const { real, port } = await fixture(t);
  const { ca, certificates } = issue('*.a.test');
  const routes = [
    routeOf('*.a.test', port, { redirect: true }),
    routeOf('b.test', port, { name: 'b' }),
  ];
  await real.proxy.apply(
    updateOf(
      { site: serviceOf(routes) },
      {
        complete: true,
        certificates,
        challenges: new Map([['token', 'token.key']]),
      },
    ),
  );
  t.is(echoOf(await real.send('x.a.test', '/', { ca })).headers['x-forwarded-proto'], 'https');
  t.like(await real.send('x.a.test:80', '/p?q=1', { headers: { 'x-forwarded-proto': 'https' } }), {
    status: 308,
    headers: { location: 'https://x.a.test/p?q=1' },
  });
  const path = '/.well-known/acme-challenge/token';
  for (const host of ['x.a.test', 'b.test'])
    t.like(await real.send(host, path), { status: 200, body: 'token.key' });
  await real.proxy.apply(
    updateOf(
      {},
      {
        settings: HttpIngressSettings.create({ httpsPort: 8443 }),
        challenges: new Map([['token', undefined]]),
      },
    ),
  );
  t.is((await real.send('x.a.test', path)).status, 308);
  t.is((await real.send('x.a.test')).headers.location, 'https://x.a.test:8443/');
});

test.serial('accepts a client address only from a trusted load balancer', async (t) => {
  const { real, port } = await fixture(t);
  const allow = ['198.51.100.64/27', '2001:db8::/33'];
  await real.proxy.apply(
    updateOf(
      {
        site: serviceOf([
          routeOf('a.test', port),
          routeOf('inner.test', port, { name: 'inner', allow }),
        ]),
      },
      {
        complete: true,
        settings: HttpIngressSettings.create({ trustedProxies: ['127.0.0.9/32', '10.0.0.0/8'] }),
      },
    ),
  );
  const headers = {
    'X-Forwarded-For': '203.0.113.1, 198.51.100.70, 10.1.1.1',
    'X-Forwarded-Proto': 'https',
    'X-Forwarded-Host': 'other.test',
    'X-Forwarded-Port': '444',
    'X-Forwarded-Prefix': '/outer',
    X_Forwarded_For: '203.0.113.1',
    'X-Real-IP': '203.0.113.1',
    Forwarded: 'for=203.0.113.1',
    Upgrade: 'h2c',
  };
  const forwarded = (client: string, proto: string) => ({
    host: 'a.test',
    'x-forwarded-for': client,
    'x-forwarded-proto': proto,
    'x-forwarded-host': 'a.test',
    'x-forwarded-port': proto === 'https' ? '443' : '80',
    'x-real-ip': client,
  });
  const received = async (options: Parameters<typeof real.send>[2]) => {
    const { connection: _, ...rest } = echoOf(await real.send('a.test', '/', options)).headers;
    return rest;
  };
  t.deepEqual(await received({}), forwarded('127.0.0.1', 'http'));
  for (const [name, value] of Object.entries(headers)) {
    t.deepEqual(
      await received({ headers: { [name]: value } }),
      forwarded('127.0.0.1', 'http'),
      name,
    );
  }
  t.deepEqual(await received({ headers, localAddress: '127.0.0.9' }), {
    ...forwarded('198.51.100.70', 'https'),
    'x-forwarded-host': 'other.test',
    'x-forwarded-port': '444',
    'x-forwarded-prefix': '/outer',
    forwarded: 'for=203.0.113.1',
  });
  t.is((await real.send('inner.test', '/', { headers })).status, 403);
  for (const [client, status] of [
    ['198.51.100.63', 403],
    ['198.51.100.64', 200],
    ['198.51.100.95', 200],
    ['198.51.100.96', 403],
    ['2001:db8:7fff::1', 200],
    ['2001:db8:8000::1', 403],
    ['c633:6440::', 403],
    ['unknown', 403],
  ] as const) {
    const options = { headers: { 'x-forwarded-for': client }, localAddress: '127.0.0.9' };
    t.is((await real.send('inner.test', '/', options)).status, status, client);
  }

  const settings = HttpIngressSettings.create({
    trustedProxies: ['127.0.0.9/32'],
    proxyProtocol: true,
  });
  await real.proxy.apply(updateOf({}, { settings }));
  const proxied = (localAddress: string, host: string) => {
    const socket = connect({ host: '127.0.0.1', port: real.httpPort, localAddress });
    socket.write(
      `PROXY TCP4 198.51.100.70 192.0.2.1 1 80\r\nGET / HTTP/1.0\r\nHost: ${host}\r\n\r\n`,
    );
    return text(socket);
  };
  for (const host of ['a.test', 'inner.test']) {
    t.regex(await proxied('127.0.0.9', host), /"x-forwarded-for":"198.51.100.70"/);
  }
  t.regex(await proxied('127.0.0.8', 'inner.test'), /^HTTP\/1.1 400/);
  t.is((await real.send('a.test')).status, 200);
});

test.serial('basic authentication accepts only the current users of the route', async (t) => {
  const { real, port } = await fixture(t);
  const guarded = (host: string, hashes: Record<string, string>) =>
    serviceOf([routeOf(host, port, { basicAuth: { secret: 'users', hashes } })]);
  await real.proxy.apply(
    updateOf(
      {
        a: guarded('a.test', { ann: SECRET_HASH, plain: 'secret' }),
        b: guarded('b.test', { bob: SECRET_HASH }),
        none: guarded('none.test', {}),
      },
      { complete: true },
    ),
  );
  t.regex((await real.send('a.test')).headers['www-authenticate'] ?? '', /^Basic realm=/);
  for (const _ of ['verified', 'cached']) {
    t.like(echoOf(await real.send('a.test', '/', login('ann:secret'))), login('ann:secret'));
  }
  for (const [host, credentials] of [
    ['a.test', 'ann:wrong'],
    ['a.test', 'ann:'],
    ['a.test', 'ann'],
    ['a.test', 'plain:secret'],
    ['b.test', 'ann:secret'],
    ['none.test', 'ann:secret'],
  ] as const) {
    t.is((await real.send(host, '/', login(credentials))).status, 401, `${host} ${credentials}`);
  }
  await real.proxy.apply(updateOf({ a: guarded('a.test', { amy: SECRET_HASH }) }));
  t.is((await real.send('a.test', '/', login('ann:secret'))).status, 401);
  t.is((await real.send('a.test', '/', login('amy:secret'))).status, 200);
  await until('the limit of failed logins', async () => {
    const replies = await Promise.all(
      Array.from({ length: 25 }, () => real.send('a.test', '/', login('amy:x'))),
    );
    return replies.some(({ status }) => status === 429);
  });
  t.is((await real.send('a.test', '/', login('amy:secret'))).status, 200);
});

test.serial('counts failed logins per IPv4 address and per IPv6 network', async (t) => {
  const { real, port } = await fixture(t);
  const basicAuth = { secret: 'users', hashes: { ann: SECRET_HASH } };
  const settings = HttpIngressSettings.create({ trustedProxies: ['127.0.0.1/32'] });
  const a = serviceOf([routeOf('a.test', port, { basicAuth })]);
  await real.proxy.apply(updateOf({ a }, { complete: true, settings }));
  const statusFrom = async (client: string) => {
    const headers = { ...login('ann:wrong').headers, 'x-forwarded-for': client };
    return (await real.send('a.test', '/', { headers })).status;
  };
  let sent = 0;
  for (const [next, other] of [
    [() => `2001:db8:0:1::${(++sent).toString(16)}`, '2001:db8:0:2::1'],
    [() => '192.0.2.1', '192.0.2.2'],
  ] as const) {
    await until('the limit of failed logins', async () => {
      const statuses = await Promise.all(Array.from({ length: 25 }, () => statusFrom(next())));
      return statuses.includes(429);
    });
    t.is(await statusFrom(other), 401);
  }
});

test.serial('accepts many guarded paths that differ only in case', async (t) => {
  const { real, port } = await fixture(t);
  const routes = Array.from({ length: 100 }, (_, index) => {
    const letters = index.toString(2).padStart(250, '0').replaceAll('0', 'a').replaceAll('1', 'A');
    return routeOf('a.test', port, { name: `r${index}`, path: `/${letters}`, allow: ['::1/128'] });
  });
  await real.proxy.apply(updateOf({}, { complete: true }));
  await real.proxy.apply(
    updateOf({ a: serviceOf(routes), b: serviceOf([routeOf('b.test', port)]) }),
  );
  t.is((await real.send('b.test')).status, 200);
  for (const { path } of routes)
    t.true([400, 403].includes((await real.send('a.test', path)).status));
});

test.serial('limits the body size and the response time', async (t) => {
  const { real, port } = await fixture(t);
  await real.proxy.apply(
    updateOf(
      {
        site: serviceOf([
          routeOf('small.test', port, { maxBodyBytes: 100 }),
          routeOf('large.test', port, { name: 'large', maxBodyBytes: 100_000 }),
          routeOf('free.test', port, { name: 'free' }),
          routeOf('quick.test', port, { name: 'quick', timeoutMs: 50 }),
        ]),
      },
      { complete: true },
    ),
  );
  const chunked = { 'transfer-encoding': 'chunked' };
  for (const [host, bytes, headers, status] of [
    ['small.test', 100, {}, 200],
    ['small.test', 101, {}, 413],
    ['small.test', 100, chunked, 200],
    ['small.test', 101, chunked, 413],
    ['large.test', 100_000, {}, 200],
    ['large.test', 10_000, chunked, 200],
    ['large.test', 13_000, chunked, 411],
    ['free.test', 1_000_000, chunked, 200],
  ] as const) {
    const reply = await real.send(host, '/', { method: 'POST', headers, body: 'x'.repeat(bytes) });
    t.is(reply.status, status, `${host} ${bytes}`);
    if (status === 200) t.is(echoOf(reply).bytes, bytes);
  }
  t.is((await real.send('small.test')).status, 200);
  t.is((await real.send('quick.test', '/hang')).status, 504);
});

test.serial(
  'forwards gRPC streams and trailers, also on a connection from before a reload',
  async (t) => {
    const { real } = await fixture(t);
    const port = await freePort();
    const server = createHttp2Server().on('stream', (stream) => {
      stream.respond({ ':status': 200 }, { waitForTrailers: true });
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' })).pipe(stream);
    });
    await once(server.listen(port, '127.0.0.1'), 'listening');
    t.teardown(() => server.close());
    const { ca, certificates } = issue('rpc.test');
    const rpc = serviceOf([routeOf('rpc.test', port, { protocol: 'h2c', maxBodyBytes: 5 })]);
    await real.proxy.apply(updateOf({ rpc }, { complete: true, certificates }));
    const session = connectHttp2(`https://127.0.0.1:${real.httpsPort}`, {
      ca,
      servername: 'rpc.test',
    });
    t.teardown(() => session.destroy());
    const call = session.request({
      ':method': 'POST',
      ':authority': 'rpc.test',
      'content-type': 'application/grpc',
      te: 'trailers',
    });
    const basicAuth = { secret: 'users', hashes: { ann: SECRET_HASH } };
    for (const message of ['before', 'after']) {
      call.write(message);
      t.is(String(await once(call, 'data')), message);
      await real.proxy.apply(
        updateOf({ other: serviceOf([routeOf('b.test', port, { basicAuth })]) }),
      );
    }
    t.like((await once(call.end(), 'trailers'))[0], { 'grpc-status': '0' });
  },
);

test.serial(
  'retries on another task, prefers idle tasks, and follows sticky cookies',
  async (t) => {
    const { real, port } = await fixture(t);
    const other = (await fixture(t)).real;
    const sticky = (tasks: number[]) =>
      serviceOf([routeOf('sticky.test', port, { sticky: true })], tasks);
    await real.proxy.apply(
      updateOf(
        {
          // Nothing listens on the address of task 9.
          site: serviceOf([routeOf('a.test', port)], [9, 1]),
          sticky: sticky([1, 2, 3, 9]),
        },
        { complete: true },
      ),
    );
    await other.proxy.apply(updateOf({ sticky: sticky([3, 2, 1]) }, { complete: true }));
    for (let i = 0; i < 6; i++)
      t.is(echoOf(await real.send('a.test', '/', { method: 'POST', body: 'x' })).task, 1);

    const first = await real.send('sticky.test');
    const [cookie = ''] = first.headers['set-cookie'] ?? [];
    t.regex(cookie, /^shoal-task=[0-9a-f]{24}; Path=\/; HttpOnly; SameSite=Lax$/);
    const headers = { cookie: `a=b; ${cookie.split(';')[0]}; shoal-task=0123` };
    for (const node of [real, other, real, other, real, other]) {
      const reply = await node.send('sticky.test', '/', { headers });
      t.is(echoOf(reply).task, echoOf(first).task);
      t.is(reply.headers['set-cookie'], undefined);
    }
    await real.proxy.apply(
      updateOf({ sticky: sticky([4]), site: serviceOf([routeOf('a.test', port)], [1, 2]) }),
    );
    const moved = await real.send('sticky.test', '/', { headers });
    t.is(echoOf(moved).task, 4);
    t.is(moved.headers['set-cookie']?.length, 1);

    await real.settle();
    const abort = new AbortController();
    const hanging = real.send('a.test', '/hang', { signal: abort.signal });
    await until(
      'the request',
      async () => (await real.command('show stat')).match(/^b\d+,\w{24},0,0,1,/m) ?? false,
    );
    const tasks = new Set<number>();
    for (let i = 0; i < 6; i++) {
      await real.settle(1);
      tasks.add(echoOf(await real.send('a.test')).task);
    }
    t.is(tasks.size, 1);
    abort.abort();
    await t.throwsAsync(hanging);
  },
);

test.serial('holds requests until a task is ready or their time is over', async (t) => {
  const { real, port } = await fixture(t);
  const site = (tasks: number[]) =>
    serviceOf([routeOf('a.test', port, { timeoutMs: 600_000 })], tasks, { hold: true });
  const brief = serviceOf([routeOf('brief.test', port, { timeoutMs: 50 })], [], { hold: true });
  await real.proxy.apply(updateOf({ site: site([]), brief }, { complete: true }));
  t.deepEqual(await real.proxy.heldRequests(), []);
  await real.proxy.sample();
  t.is(real.heldSignals, 0);
  const replies = ['x', 'y'.repeat(100_000)].map((body) =>
    real.send('a.test', '/', { method: 'POST', body }),
  );
  await until('the signal', async () => real.heldSignals > 0);
  await until('both requests', async () => (await real.proxy.sample()).routes[0]?.concurrent === 2);
  const [held] = await real.proxy.heldRequests();
  t.like(held, { key: 'http/site/default', serviceId: 'site', total: 2 });
  const signals = real.heldSignals;
  await real.proxy.sample();
  t.true(real.heldSignals > signals, 'a sample repeats the signal, in case that was lost');
  t.is((await real.send('brief.test')).status, 503);

  const basicAuth = { secret: 'users', hashes: { ann: SECRET_HASH } };
  await real.proxy.apply(
    updateOf({ reloads: serviceOf([routeOf('b.test', port, { basicAuth })]) }),
  );
  await real.proxy.apply(updateOf({ site: site([2]) }));
  t.like((await Promise.all(replies)).map(echoOf), [
    { task: 2, bytes: 1 },
    { task: 2, bytes: 100_000 },
  ]);
});

test.serial('gives canary tasks their share, and measures them separately', async (t) => {
  const { real, port } = await fixture(t);
  const site = (share: number, tasks = [1, 2, 3]) =>
    updateOf({
      site: serviceOf([routeOf('a.test', port)], tasks, { canary: { taskIds: ['t3'], share } }),
    });
  const agent = new Agent({ keepAlive: true });
  const canaryHits = async (count: number) => {
    let hits = 0;
    for (let i = 0; i < count; i++)
      hits += Number(echoOf(await real.send('a.test', '/', { agent })).task === 3);
    return hits;
  };
  await real.proxy.apply({ ...site(0), complete: true });
  t.is(await canaryHits(10), 0);
  await real.send('a.test', '/fail');
  await real.proxy.apply(site(1));
  await real.send('a.test', '/slow');
  await real.settle();
  const { routes } = await real.proxy.sample();
  const [stable, canary] = routes.sort((a, b) => Number(a.canary) - Number(b.canary));
  t.like(stable, { serviceId: 'site', route: 'default', canary: false, requests: 11, errors: 1 });
  t.like(canary, { canary: true, requests: 1, errors: 0 });
  t.is(
    stable?.latencyCounts.reduce((sum, count) => sum + count),
    11,
  );
  t.true((LATENCY_BOUNDS_MS[canary?.latencyCounts.indexOf(1) ?? 0] ?? 0) >= 100);
  await until('an empty sample', async () => (await real.proxy.sample()).routes.length === 0);

  await real.proxy.apply(site(0.75));
  // HAProxy's random numbers cannot be seeded. The bounds are seven standard deviations from the mean.
  const hits = await canaryHits(400);
  t.true(hits > 239 && hits < 361, `${hits}`);
  await real.proxy.apply(site(0, [3]));
  t.is(await canaryHits(3), 3);
});
