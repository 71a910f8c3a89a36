import test from 'ava';
import { renewCertificate } from '../../../../manager/api/control/ingress/certificates.ts';
import { AcmeError } from '../../../../manager/integrations/certificates/types.ts';
import { hostCertificateOf } from '../../../../manager/model/routes/certificates.ts';
import { trackProblems } from '../../../support/problems.ts';
import { DAY_MS, HOUR_MS } from './fake-ca.ts';
import { setUp } from './simulation.ts';

const HOST = 'shop.example.com';

/** Returns the highest number of the sorted times that fall into one window. */
function peak(times: readonly number[], windowMs: number): number {
  return Math.max(
    ...times.map((start) => times.filter((at) => at >= start && at < start + windowMs).length),
  );
}

test('without routes, the loop writes nothing and sets no timer, even with ACME enabled', async (t) => {
  const the = await setUp(t);
  const { index } = the.store;
  await the.pass(1_000);
  t.deepEqual([the.store.index, the.clock.timers], [index, 0]);
});

test('a certificate is renewed shortly before two thirds of its lifetime', async (t) => {
  const the = await setUp(t);
  await the.route(`${HOST},other.example.com`);
  await the.pass(61 * DAY_MS);
  const [first = 0, second = 0, ...more] = the.ca.timesOf(HOST);
  t.true(second - first > 55 * DAY_MS && second - first <= 60 * DAY_MS + 1_000);
  t.deepEqual(more, []);
  t.true(Math.abs((the.ca.timesOf('other.example.com')[1] ?? 0) - second) > 60_000);
});

test('1,000 hosts stay within the account limit across leader changes, and failing hosts wait for the others', async (t) => {
  const the = await setUp(t);
  const hosts = Array.from({ length: 1_000 }, (_, at) => `h${at}.example.com`);
  the.ca.isBroken = (host) => host.startsWith('h1');
  for (let at = 0; at < hosts.length; at += 50) await the.route(hosts.slice(at, at + 50).join(','));
  await the.pass(60_000);
  t.true(hosts.every((host) => hostCertificateOf(the.record(host))));
  t.regex(the.status('h999.example.com').error, /^rate limit/);
  for (let round = 0; round < 5; round++) {
    await the.pass(2 * HOUR_MS);
    await the.changeLeader();
  }
  t.is(
    peak(
      the.ca.orders.map(({ atMs }) => atMs),
      3 * HOUR_MS,
    ),
    250,
  );
  t.deepEqual(
    hosts.filter((host) => !the.ca.isBroken(host) && the.status(host).source !== 'acme'),
    [],
  );
  t.is(the.ca.orders.length, 1_000);
});

test('a failing host stays within the hourly limit despite requests, leader changes and a recreated service', async (t) => {
  const the = await setUp(t);
  the.ca.isBroken = () => true;
  for (let round = 0; round < 60; round++) {
    const remove = await the.route(HOST);
    await the.pass(60_000);
    await renewCertificate(the, HOST);
    await the.pass(60_000);
    await remove();
    await the.changeLeader();
    await the.pass(60_000);
  }
  t.is(peak(the.ca.timesOf(HOST), HOUR_MS), 4);
});

test('requested renewals stay within the weekly limit', async (t) => {
  const the = await setUp(t);
  await the.route(HOST);
  for (let round = 0; round < 8; round++) {
    await the.pass(60_000);
    await renewCertificate(the, HOST);
  }
  await the.pass(60_000);
  t.is(the.ca.orders.length, 5);
  t.regex(the.status(HOST).error, /5 certificates .* within a week/);
  await the.pass(7 * DAY_MS);
  t.deepEqual([the.ca.orders.length, the.status(HOST).error], [6, '']);
});

test("a removed route's certificate is reused for 30 days, and then deleted", async (t) => {
  const the = await setUp(t);
  let remove = await the.route(HOST);
  await the.pass(1_000);
  await remove();
  await the.pass(29 * DAY_MS);
  t.is(hostCertificateOf(the.record(HOST)), undefined);
  remove = await the.route(HOST);
  await the.pass(1_000);
  t.deepEqual([the.status(HOST).source, the.ca.orders.length], ['acme', 1]);
  await remove();
  await the.pass(30 * DAY_MS + 1_000);
  t.is(the.record(HOST), undefined);
  await the.setAcme({});
  await the.pass(1_000);
  t.is(the.store.count('issuer'), 0);
});

for (const [message, isAccountWide] of [
  ['too many certificates already issued for this domain', false],
  ['too many new orders recently', true],
] as const) {
  test(`Retry-After is honored after "${message}"`, async (t) => {
    const the = await setUp(t);
    const untilMs = the.clock.now() + 5 * HOUR_MS;
    let refusals = 0;
    the.ca.refusal = (host) => {
      const retryAfterMs = untilMs - the.clock.now();
      if (host !== HOST || retryAfterMs <= 0) return undefined;
      refusals += 1;
      return new AcmeError(message, { status: 429, type: 'rateLimited', retryAfterMs });
    };
    await the.route(HOST);
    await the.pass(1_000);
    await the.route('other.example.com');
    await renewCertificate(the, HOST);
    await the.changeLeader();
    await the.pass(4 * HOUR_MS);
    t.is(the.status('other.example.com').source, isAccountWide ? 'cluster' : 'acme');
    await the.pass(HOUR_MS + 1_000);
    t.deepEqual(
      [refusals, the.status(HOST).source, the.status('other.example.com').source],
      [1, 'acme', 'acme'],
    );
  });
}

for (const retryAfterMs of [0, 4 * HOUR_MS]) {
  test(`orders that the CA refuses with a Retry-After of ${retryAfterMs} ms do not use the account's limit`, async (t) => {
    const the = await setUp(t);
    const error = new AcmeError('too many certificates', {
      status: 429,
      type: 'rateLimited',
      retryAfterMs,
    });
    let refusals = 0;
    the.ca.refusal = (host) => {
      refusals += Number(host === 'h0-0.example.com');
      return host.endsWith('.com') ? error : undefined;
    };
    for (let at = 0; at < 3; at++)
      await the.route(Array.from({ length: 90 }, (_, n) => `h${at}-${n}.example.com`).join());
    await the.pass(60_000);
    await the.route('www.example.org');
    await renewCertificate(the, 'h0-0.example.com');
    await the.pass(60_000);
    t.deepEqual([the.status('www.example.org').source, refusals], ['acme', 1]);
  });
}

test('the cause of a failed challenge is shown while the CA keeps the order open', async (t) => {
  const the = await setUp(t);
  Object.assign(the.ca, { keepsOrdersOpen: true, isBroken: () => true });
  await the.route(HOST);
  await the.pass(15_000);
  const error = 'the http-01 challenge failed: connection refused';
  t.like(the.status(HOST), { pending: true, error });
  the.ca.isBroken = () => false;
  await the.pass(60_000);
  t.deepEqual([the.status(HOST).source, the.ca.orders.length], ['acme', 1]);
});

for (const [name, isUsed] of [
  ['*.example.com', true],
  ['other.example.com', false],
  ['example.com', false],
  [`*.${HOST}`, false],
] as const) {
  test(`a certificate that the CA issues to ${name} ${isUsed ? 'replaces' : 'does not replace'} the one of ${HOST}`, async (t) => {
    const the = await setUp(t);
    await the.route(HOST);
    await the.pass(1_000);
    const first = hostCertificateOf(the.record(HOST));
    the.ca.nameOf = () => name;
    await renewCertificate(the, HOST);
    await the.pass(1_000);
    t.is(hostCertificateOf(the.record(HOST))?.keyPem !== first?.keyPem, isUsed);
    const error = `cannot use the certificate that the CA issued: it is not valid for ${HOST}`;
    t.is(the.status(HOST).error, isUsed ? '' : error);
  });
}

test('only a deactivated account is replaced, and at most once an hour', async (t) => {
  const the = await setUp(t);
  const keys = new Set<string | undefined>();
  the.ca.refusal = () => {
    keys.add(the.store.get('issuer', the.store.cluster()?.spec?.acme?.directory ?? '')?.keyPem);
    return new AcmeError('unauthorized', { status: 403, type: 'unauthorized', retryAfterMs: 0 });
  };
  await the.route(HOST);
  await the.pass(HOUR_MS);
  t.is(keys.size, 1);
  the.ca.isAccountDeactivated = true;
  await the.route('a.example.com,b.example.com,c.example.com');
  await the.pass(HOUR_MS - 1_000);
  t.is(keys.size, 2);
});

test('an unreachable CA is retried with the same order, and validation waits for the proxies', async (t) => {
  let isApplied = false;
  const the = await setUp(t, { awaitProxies: async () => isApplied });
  the.ca.refusal = () => new Error('connection refused');
  await the.route(HOST);
  await the.pass(60_000);
  t.like(the.status(HOST), { source: 'cluster', pending: true, error: 'connection refused' });
  the.ca.refusal = () => undefined;
  await the.pass(600_000);
  t.deepEqual(
    the.ca.orders.map(({ status }) => status),
    ['pending'],
  );
  isApplied = true;
  await the.pass(900_000);
  t.deepEqual(
    [the.status(HOST).source, the.ca.orders.length, the.record(HOST)?.attempts.length],
    ['acme', 1, 1],
  );
});

test("private names are never ordered from Let's Encrypt, and not forever from another CA", async (t) => {
  const the = await setUp(t);
  the.ca.isBroken = () => true;
  await the.route('db.internal,printer.local,wiki');
  await the.pass(DAY_MS);
  t.is(the.ca.orders.length, 0);
  t.regex(the.status('wiki').error, /private names/);
  await the.setAcme({ directory: 'https://ca.test/dir' });
  await the.pass(10 * DAY_MS);
  t.is(the.ca.orders.length, 15);
  t.like(the.status('wiki'), { source: 'cluster', nextAttemptAtMs: 0 });
});

test('a change of the directory replaces the certificate', async (t) => {
  const the = await setUp(t);
  await the.route(HOST);
  await the.pass(1_000);
  await the.setAcme({ directory: 'https://ca.test/dir' });
  await the.pass(1_000);
  t.is(the.record(HOST)?.acme?.origin, 'https://ca.test/dir');
  t.deepEqual(
    [...the.store.sorted('issuer')].map(({ id }) => id),
    ['cluster', 'https://ca.test/dir'],
  );
});

test('failed renewals raise alerts and keep the certificate until it expires, and a success clears them', async (t) => {
  const the = await setUp(t);
  const after = async (days: number) => {
    await the.pass(days * DAY_MS);
    // The loop polls the proxies, so it runs only for a moment of the simulated months.
    const stop = new AbortController();
    const running = trackProblems(the, stop.signal);
    await the.pass(2_000);
    stop.abort();
    await running;
    const kinds = [...the.store.sorted('alert')].map(({ kind }) => kind);
    return [the.status(HOST).source, ...kinds.filter((kind) => kind.startsWith('certificate'))];
  };
  await the.route(HOST);
  t.deepEqual(await after(1), ['acme']);
  the.ca.isBroken = () => true;
  t.deepEqual(await after(60), ['acme', 'certificate-failed']);
  t.deepEqual(await after(20), ['acme', 'certificate-expiring', 'certificate-failed']);
  t.deepEqual(await after(10), ['cluster', 'certificate-failed']);
  the.ca.isBroken = () => false;
  t.deepEqual(await after(2), ['acme']);
});

test('a certificate that was issued while the clock was ahead is replaced after the correction', async (t) => {
  const the = await setUp(t);
  await the.changeSpec({ acme: undefined });
  the.clock.step(5 * HOUR_MS);
  await the.route(HOST);
  await the.pass(1_000);
  the.clock.step(-5 * HOUR_MS);
  t.true((the.record(HOST)?.local?.notBeforeMs ?? 0) > the.clock.now());
  await the.pass(1_000);
  t.true((the.record(HOST)?.local?.notBeforeMs ?? Infinity) <= the.clock.now());
});

test('orders that failed while the clock was ahead are retried after the correction', async (t) => {
  const the = await setUp(t);
  the.ca.isBroken = () => true;
  the.clock.step(400 * DAY_MS);
  await the.route(HOST);
  await the.pass(50 * 60_000);
  t.is(the.record(HOST)?.failure?.count, 4);
  the.ca.isBroken = () => false;
  the.clock.step(-400 * DAY_MS);
  await the.pass(HOUR_MS / 2);
  t.is(the.status(HOST).source, 'cluster', 'the backoff still applies');
  await the.pass(HOUR_MS);
  t.is(the.status(HOST).source, 'acme');
});

test('a pause of the account that began while the clock was ahead keeps its length', async (t) => {
  const the = await setUp(t);
  const retryAfterMs = 2 * HOUR_MS;
  the.ca.refusal = () =>
    new AcmeError('too many new orders', { status: 429, type: 'rateLimited', retryAfterMs });
  the.clock.step(400 * DAY_MS);
  await the.route(HOST);
  await the.pass(1_000);
  the.ca.refusal = () => undefined;
  the.clock.step(-400 * DAY_MS);
  await the.route('other.example.com');
  await the.pass(HOUR_MS);
  t.is(the.status('other.example.com').source, 'cluster');
  await the.pass(HOUR_MS + 60_000);
  t.is(the.status('other.example.com').source, 'acme');
});
