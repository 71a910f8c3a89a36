import test from 'ava';
import { AcmeError } from '../../../../manager/integrations/certificates/types.ts';
import { DAY_MS, HOUR_MS } from './fake-ca.ts';
import { setUp } from './simulation.ts';

const HOST = 'shop.example.com';

/** Suggests the day after a certificate has reached the age of `days`. */
const onDay = (days: number) => (_host: string, issuedAtMs: number) => ({
  startMs: issuedAtMs + days * DAY_MS,
  endMs: issuedAtMs + (days + 1) * DAY_MS,
});
const gapsOf = (times: readonly number[]) => times.slice(1).map((at, n) => at - (times[n] ?? 0));

for (const [suggested, expected] of [
  [20, 20],
  [70, 70],
  [200, 75],
] as const) {
  test(`a window on day ${suggested} of 90 causes a renewal on day ${expected}`, async (t) => {
    const the = await setUp(t);
    the.ca.suggest = onDay(suggested);
    await the.route(HOST);
    await the.pass(HOUR_MS);
    const { index } = the.store;
    const first = the.record(HOST)?.acme;
    await the.changeLeader();
    await the.pass((expected - 1) * DAY_MS);
    t.is(the.store.index, index, 'an unchanged window causes no write');
    await the.pass(2 * DAY_MS);
    t.deepEqual(
      gapsOf(the.ca.timesOf(HOST)).map((ms) => Math.floor(ms / DAY_MS)),
      [expected],
    );
    t.deepEqual(
      the.ca.orders.map(({ replaces }) => replaces),
      [undefined, first?.chainPem],
    );
  });
}

test('a window that moves into the past renews only that certificate, at the next check', async (t) => {
  const the = await setUp(t);
  the.ca.suggest = onDay(60);
  await the.route(`${HOST},other.example.com`);
  await the.pass(10 * DAY_MS);
  const nowMs = the.clock.now();
  the.ca.suggest = (host, atMs) => (host === HOST && atMs < nowMs ? {} : onDay(60)(host, atMs));
  await the.pass(6 * HOUR_MS);
  t.deepEqual([the.ca.timesOf(HOST).length, the.ca.timesOf('other.example.com').length], [2, 1]);
});

test('a window that is always in the past does not cause a loop of orders', async (t) => {
  const the = await setUp(t);
  await the.setAcme({ directory: 'https://ca.test/dir' });
  the.ca.suggest = () => ({});
  await the.route(HOST);
  await the.pass(30 * HOUR_MS);
  t.deepEqual(
    gapsOf(the.ca.timesOf(HOST)).map((ms) => Math.round(ms / 60_000)),
    [0, 2, 30, 180, 720, 720],
  );
});

for (const [retryAfterMs, intervalMs] of [
  [0, 6 * HOUR_MS],
  [1_000, 60_000],
  [HOUR_MS, HOUR_MS],
  [30 * DAY_MS, DAY_MS],
] as const) {
  test(`a Retry-After of ${retryAfterMs} ms causes a check every ${intervalMs} ms`, async (t) => {
    const the = await setUp(t);
    the.ca.suggest = (host, atMs) => ({ ...onDay(60)(host, atMs), retryAfterMs });
    await the.route(HOST);
    await the.pass(2.5 * intervalMs);
    t.deepEqual(gapsOf(the.ca.checks), [intervalMs, intervalMs]);
  });
}

for (const [status, retryAfterMs, minutes] of [
  [500, 0, [1, 2, 4]],
  [429, 2 * HOUR_MS, [120, 120, 120]],
  [404, 0, [360, 360, 360]],
] as const) {
  test(`after status ${status}, the checks slow down and the renewal is on time`, async (t) => {
    const the = await setUp(t);
    the.ca.suggest = () => {
      throw new AcmeError('failed', { status, type: '', retryAfterMs });
    };
    await the.route(HOST);
    await the.pass(61 * DAY_MS);
    t.deepEqual(
      gapsOf(the.ca.checks.slice(0, 4)).map((ms) => ms / 60_000),
      [...minutes],
    );
    t.deepEqual([the.ca.orders.length, the.status(HOST).error], [2, '']);
  });
}

test('a certificate whose checks fail does not prevent the checks of others', async (t) => {
  const the = await setUp(t);
  the.ca.suggest = (host, atMs) => {
    if (host !== HOST) throw new Error('connection reset');
    return onDay(5)(host, atMs);
  };
  await the.route(`a.example.com,${HOST}`);
  await the.pass(7 * DAY_MS);
  t.is(the.ca.timesOf(HOST).length, 2);
});

test('the checks end with the route', async (t) => {
  const the = await setUp(t);
  the.ca.suggest = onDay(60);
  const remove = await the.route(HOST);
  await the.pass(HOUR_MS);
  await remove();
  await the.pass(2 * DAY_MS);
  t.is(the.ca.checks.length, 1);
});

for (const hasInfo of [true, false]) {
  test(`six-day certificates survive a daily outage, ${hasInfo ? 'with' : 'without'} renewal information`, async (t) => {
    const the = await setUp(t);
    the.ca.lifetimeMs = 6 * DAY_MS;
    if (hasInfo) the.ca.suggest = onDay(2.5);
    await the.route(HOST);
    await the.pass(HOUR_MS);
    for (let hour = 0; hour < 30 * 24; hour += 8) {
      the.ca.isBroken = () => hour % 24 === 0;
      await the.pass(8 * HOUR_MS);
      const { source, notAfterMs } = the.status(HOST);
      t.true(source === 'acme' && notAfterMs > the.clock.now() + DAY_MS, `hour ${hour}`);
    }
    t.true(the.ca.orders.filter(({ status }) => status === 'valid').length <= 12);
  });
}
