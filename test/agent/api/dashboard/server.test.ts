// Tests authentication and permissions of the dashboard's HTTPS server, backed by a host's real API.

import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import anyTest, { type TestFn } from 'ava';
import { openHostDashboard } from '../../../support/dashboard.ts';
import { EngineHost } from '../../../support/engine-host.ts';
import { SERVER_ROOT } from '../../../support/server-root.ts';

type Context = {
  host: EngineHost;
  dashboard: Awaited<ReturnType<typeof openHostDashboard>>;
};
const test = anyTest as TestFn<Context>;

test.before(async (t) => {
  const host = await EngineHost.start();
  t.context = { host, dashboard: await openHostDashboard(host) };
});
test.after.always(async (t) => {
  await t.context.dashboard?.close();
  await t.context.host?.close();
});

type Answer = Readonly<{ status: number; body: string; headers: IncomingMessage['headers'] }>;

/** Sends a same-origin request like a browser page, and verifies the server's certificate. */
async function ask(
  { url }: Context['dashboard'],
  method: string,
  path: string,
  options: Readonly<{ headers?: Record<string, string>; body?: unknown }> = {},
): Promise<Answer> {
  const own = { origin: url.slice(0, -1), 'sec-fetch-site': 'same-origin' };
  const headers = { ...own, 'content-type': 'application/json', ...options.headers };
  const ca = SERVER_ROOT.certificatePem;
  const sent = request(new URL(path, url), { method, headers, ca, agent: false });
  sent.end(options.body === undefined ? undefined : JSON.stringify(options.body));
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  const parts: Buffer[] = [];
  for await (const part of response) parts.push(part as Buffer);
  const body = Buffer.concat(parts).toString();
  return { status: response.statusCode ?? 0, body, headers: response.headers };
}

async function cookieOf(dashboard: Context['dashboard'], name: string): Promise<string> {
  const body = { name, password: name };
  const { headers } = await ask(dashboard, 'POST', 'sign-in', { body });
  return headers['set-cookie']?.[0]?.split(';')[0] ?? '';
}

test('an unauthenticated client can reach only the sign-in page', async (t) => {
  const { dashboard } = t.context;
  const page = await ask(dashboard, 'GET', '');
  t.regex(page.body, /<title>Sign in/);
  t.regex(
    String(page.headers['content-security-policy']),
    /^default-src 'none'; script-src 'self' /,
  );
  for (const path of page.body.match(/(?<=")\.\/[^"]+/g) ?? []) {
    t.is((await ask(dashboard, 'GET', path)).status, 200, path);
  }
  for (const path of ['web/main.js', 'lib/preact.js', 'session', 'api/services', 'api/events']) {
    t.is((await ask(dashboard, 'GET', path)).status, 401, path);
  }
  t.is((await ask(dashboard, 'POST', 'api/services/create', { body: {} })).status, 401);
  const wrong = await ask(dashboard, 'POST', 'sign-in', { body: { name: 'ann', password: 'x' } });
  t.deepEqual([wrong.status, wrong.headers['set-cookie']], [401, undefined]);
  const guess = { name: 'guesser', password: 'x' };
  t.is((await ask(dashboard, 'POST', 'sign-in', { body: guess })).status, 429);
  const forged = { cookie: '__Host-shoal-session=guess' };
  t.is((await ask(dashboard, 'GET', 'api/services', { headers: forged })).status, 401);
});

test('a session has the permissions of its user until it ends', async (t) => {
  const { dashboard, host } = t.context;
  const headers = { cookie: await cookieOf(dashboard, 'ann') };
  t.regex((await ask(dashboard, 'GET', '', { headers })).body, /web\/main\.js/);
  const session = JSON.parse((await ask(dashboard, 'GET', 'session', { headers })).body);
  t.like(session, { host: 'h1', caller: { name: 'ann', role: 'admin' } });
  const [volume] = [await host.docker(['volume', 'create', 'kept'])];
  t.is(volume?.code, 0);

  const viewer = { cookie: await cookieOf(dashboard, 'vera') };
  const refused = await ask(dashboard, 'DELETE', 'api/volumes/kept', { headers: viewer });
  t.is(refused.status, 403);
  t.regex(refused.body, /viewer \\"vera\\" is not allowed to/);
  t.is((await ask(dashboard, 'GET', 'api/services', { headers: viewer })).status, 200);
  t.is((await ask(dashboard, 'DELETE', 'api/volumes/kept', { headers })).status, 204);

  const out = await ask(dashboard, 'POST', 'sign-out', { headers: viewer });
  t.regex(out.headers['set-cookie']?.[0] ?? '', /Max-Age=0/);
  t.is((await ask(dashboard, 'GET', 'api/services', { headers: viewer })).status, 401);
});

test.serial('an open stream is closed when its session ends', async (t) => {
  const { dashboard } = t.context;
  const headers = { cookie: await cookieOf(dashboard, 'vera') };
  const options = { headers, ca: SERVER_ROOT.certificatePem, agent: false };
  const sent = request(new URL('api/events', dashboard.url), options).end();
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  t.is(response.statusCode, 200);
  const closed = t.throwsAsync(response.toArray(), { code: 'ECONNRESET' });
  await ask(dashboard, 'POST', 'sign-out', { headers });
  await closed;
});

test('cross-origin requests are rejected, including sign-in', async (t) => {
  const { dashboard } = t.context;
  const cookie = await cookieOf(dashboard, 'ann');
  const other = { origin: 'https://evil.example', 'sec-fetch-site': 'cross-site' };
  const body = { name: 'ann', password: 'ann' };
  const entry = await ask(dashboard, 'POST', 'sign-in', { headers: other, body });
  t.deepEqual([entry.status, entry.headers['set-cookie']], [403, undefined]);
  for (const path of ['api/services', 'session', 'web/main.js']) {
    const { status } = await ask(dashboard, 'GET', path, { headers: { ...other, cookie } });
    t.is(status, 403, path);
  }
  const link = { 'sec-fetch-site': 'cross-site', origin: 'null' };
  t.is(
    (await ask(dashboard, 'GET', '', { headers: link })).status,
    200,
    'a link leads to the page',
  );
  const ready = await ask(dashboard, 'GET', 'ready', { headers: other });
  t.is(ready.headers['cross-origin-resource-policy'], 'cross-origin');
});

test('API calls that the dashboard does not use are rejected, even for administrators', async (t) => {
  const { dashboard } = t.context;
  const headers = { cookie: await cookieOf(dashboard, 'ann') };
  for (const path of ['api/containers/create', 'api/swarm/leave', 'api/build']) {
    const { status, body } = await ask(dashboard, 'POST', path, { headers, body: {} });
    t.is(status, 403, path);
    t.regex(body, /does not allow the request/);
  }
});

test('users can change their own password by giving the current one', async (t) => {
  const { dashboard } = t.context;
  const headers = { cookie: await cookieOf(dashboard, 'vera') };
  const change = (current: string, wanted: string, more: Record<string, string> = headers) =>
    ask(dashboard, 'POST', 'password', { headers: more, body: { current, wanted } });
  t.is((await change('vera', 'new one', {})).status, 401, 'without a session');
  t.is((await change('guess', 'new one')).status, 403);
  const { status, headers: answered } = await change('vera', 'new one');
  t.is(status, 204);
  t.regex(answered['set-cookie']?.[0] ?? '', /^__Host-shoal-session=/);
  t.is((await change('new one', 'vera')).status, 204);
});
