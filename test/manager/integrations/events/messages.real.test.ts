// Sends messages to real ntfy and SMTP servers, and to a strict mock of Slack and Discord. All run on loopback.

import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import test, { type ExecutionContext } from 'ava';
import { messageSender } from '../../../../manager/integrations/events/io/messages.ts';
import {
  composeMessage,
  testMessage,
} from '../../../../manager/integrations/events/messages/message.ts';
import { MAX_BODY_BYTES } from '../../../../manager/integrations/events/messages/services.ts';
import { parseAlertSink } from '../../../../manager/integrations/events/settings.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { certificatesOf } from '../../../support/certificates.ts';
import { secretFixture } from '../../../support/objects.ts';
import { freePort } from '../../../support/ports.ts';
import { TEST_CACHE } from '../../../support/programs.ts';
import fc from '../../../support/properties.ts';
import { storeFixture } from '../../../support/store.ts';
import { soon } from '../../autoscaler/sources/support/servers.ts';
import { chatServer, DISCORD_PATH, SLACK_PATH, TOKEN } from './support/chat-server.ts';
import { hostileReport, ORIGIN } from './support/hostile-text.ts';

const NTFY = join(TEST_CACHE, 'ntfy/usr/bin/ntfy');
const { authority, leaf } = certificatesOf('localhost');
const directory = mkdtempSync(join(tmpdir(), 'shoal-alerts-'));
test.after.always(() => rmSync(directory, { recursive: true }));

/** Sends one message. Each entry of `secrets` becomes a secret and the setting that names it. */
async function send(
  settings: object,
  secrets: Record<string, string>,
  message = testMessage(ORIGIN),
  signal = new AbortController().signal,
) {
  const { store } = await storeFixture({
    secret: Object.entries(secrets).map(([name, text]) =>
      secretFixture({ spec: { name, data: Buffer.from(`${text}\n`) } }),
    ),
  });
  const names = Object.fromEntries(Object.keys(secrets).map((name) => [`${name}-secret`, name]));
  const parsed = parseAlertSink(Buffer.from(JSON.stringify({ ...settings, ...names })));
  return messageSender(store, systemClock)(parsed, message, signal);
}

type Mail = Readonly<{ to: string[]; headers: [string, string][]; body: string }>;

async function smtpServer(t: ExecutionContext, mode: 'starttls' | 'implicit' | 'none') {
  const pem = join(mkdtempSync(join(directory, 'smtp-')), 'server.pem');
  writeFileSync(pem, leaf.key + leaf.cert);
  const script = join(import.meta.dirname, 'support/smtp-server.py');
  const child = spawn(join(TEST_CACHE, 'programs/usr/bin/python3.11'), ['-I', script, mode, pem], {
    stdio: ['pipe', 'pipe', 'ignore'],
  });
  t.teardown(() => child.kill());
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const next = async () => JSON.parse((await lines.next()).value ?? '');
  return { port: Number(await next()), nextMail: (): Promise<Mail> => next() };
}

const mailTo = (url: string, ...to: string[]) => ({
  type: 'email',
  url,
  from: 'shoal@a.example',
  to,
});
const LOGIN = { password: 'hunter2', ca: authority.cert };

for (const [type, path] of [
  ['slack', SLACK_PATH],
  ['discord', DISCORD_PATH],
] as const) {
  test(`${type} receives a message over verified TLS, and no error contains the URL`, async (t) => {
    const server = await chatServer(leaf);
    t.teardown(server.close);
    const url = `https://localhost:${server.port}${path}`;
    const ca = authority.cert;
    t.like(await send({ type }, { url, ca }), { kind: 'sent', error: '' });
    t.regex((await send({ type }, { url })).error, /unknown authority: .* --ca-root/);
    const revoked = await send({ type }, { url: `${url}x`, ca });
    t.is(revoked.kind, 'refused');
    t.regex(
      revoked.error,
      /^localhost:\d+: the server returned status 404: (no_service|Unknown Webhook)$/,
    );
    const echo = JSON.stringify({ message: `${'x'.repeat(230)} ${url} ${path} ${TOKEN}` });
    server.faults.push([429, echo, { 'retry-after': '7' }], [307, '', { location: url }]);
    const limited = await send({ type }, { url, ca });
    t.like(limited, { kind: 'retry', waitMs: 7_000 });
    t.false(limited.error.includes(TOKEN.slice(0, 4)));
    t.like(await send({ type }, { url, ca }), { kind: 'refused' });
    t.is(server.messages.length, 1);
  });
}

test('a heartbeat is a GET request for the unchanged URL, which no error contains', async (t) => {
  const path = `/api/push/${TOKEN}?status=up&msg=OK&ping=`;
  const requests: string[] = [];
  const server = createHttpServer(({ method, url, headers }, response) => {
    requests.push(`${method} ${url} ${headers['content-type']}`);
    if (url === path) response.end('{"ok":true}');
    else response.writeHead(404).end(JSON.stringify({ ok: false, msg: `No monitor at ${url}` }));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.teardown(() => server.close());
  const base = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  t.like(await send({ type: 'heartbeat' }, { url: base + path }), { kind: 'sent', error: '' });
  t.deepEqual(requests, [`GET ${path} undefined`]);
  const { error } = await send({ type: 'heartbeat' }, { url: `${base}/${TOKEN}` });
  t.regex(error, /^127.0.0.1:\d+: the server returned status 404: No monitor at/);
  t.false(error.includes(TOKEN));
});

test('ntfy stores any message unchanged as plain text, and its refusals are recognized', async (t) => {
  const base = `http://127.0.0.1:${await freePort()}`;
  const token = 'tk_0123456789abcdefghijklmnopqrs';
  const config = join(directory, 'ntfy.yml');
  // The hash is a valid bcrypt hash, whose password the test does not use.
  const user = 'ann:$2a$10$YLiO8U21sX1uhZamTLJXHuxgVC0Z/GKISibrKCLohPgtG7yIxSk4C:admin';
  const serverSettings = {
    'listen-http': new URL(base).host,
    'auth-file': join(directory, 'ntfy.db'),
    'auth-default-access': 'read-only',
    'auth-users': [user],
    'auth-tokens': [`ann:${token}`],
    'visitor-request-limit-burst': 1_000,
    'visitor-message-daily-limit': 32,
  };
  writeFileSync(config, JSON.stringify(serverSettings));
  const child = spawn(NTFY, ['serve', '--config', config], { stdio: 'ignore' });
  t.teardown(() => child.kill());
  await soon(() =>
    fetch(`${base}/v1/health`).then(
      ({ ok }) => ok,
      () => child.exitCode !== null,
    ),
  );
  const url = `${base}/secret-topic`;
  t.like(await send({ type: 'ntfy' }, { url }), { kind: 'refused' });
  const messages = [
    ...fc
      .sample(hostileReport, 30)
      .map((report) => composeMessage(report, ORIGIN, MAX_BODY_BYTES.ntfy)),
    { ...testMessage(ORIGIN), body: '"'.repeat(MAX_BODY_BYTES.ntfy) },
  ];
  for (const message of messages)
    t.like(await send({ type: 'ntfy' }, { url, token }, message), { error: '' });
  const stored = (await (await fetch(`${url}/json?poll=1`)).text()).trim().split('\n');
  t.is(stored.length, messages.length);
  for (const [i, line] of stored.entries()) {
    const { id, time, expires, event, topic, priority, tags, ...content } = JSON.parse(line);
    t.deepEqual(content, { title: messages[i]?.title.trim(), message: messages[i]?.body });
  }
  await send({ type: 'ntfy' }, { url, token });
  const limited = await send({ type: 'ntfy' }, { url, token });
  t.is(limited.kind, 'retry');
  t.regex(limited.error, /status 429: limit reached: daily message quota/);
});

test("users' text never becomes a header or a recipient of a mail", async (t) => {
  const server = await smtpServer(t, 'starttls');
  const settings = {
    ...mailTo(`smtp://localhost:${server.port}`, 'ops@a.example'),
    username: 'ann',
  };
  for (const report of fc.sample(hostileReport, 25)) {
    const message = composeMessage(report, ORIGIN, MAX_BODY_BYTES.email);
    t.like(await send(settings, LOGIN, message), { kind: 'sent', error: '' });
    const { to, headers, body } = await server.nextMail();
    t.deepEqual(to, ['ops@a.example']);
    t.is(
      headers
        .map(([name]) => name)
        .sort()
        .join(' '),
      'auto-submitted content-transfer-encoding content-type date from message-id mime-version subject to',
    );
    t.like(Object.fromEntries(headers), {
      subject: `[Shoal] ${message.title}`,
      'content-type': 'text/plain; charset="utf-8"',
    });
    t.is(body.replaceAll('\r\n', '\n').trimEnd(), message.body);
  }
});

test('mail requires a verified certificate for the configured name, unless TLS is turned off', async (t) => {
  const [starttls, implicit, plain] = await Promise.all([
    smtpServer(t, 'starttls'),
    smtpServer(t, 'implicit'),
    smtpServer(t, 'none'),
  ]);
  const login = (url: string) => ({ ...mailTo(url, 'ops@a.example'), username: 'ann' });
  for (const [scheme, { port }] of [
    ['smtp', starttls],
    ['smtps', implicit],
  ] as const) {
    const url = `${scheme}://localhost:${port}`;
    t.like(await send(login(url), LOGIN), { error: '' });
    t.regex(
      (await send(login(url), { password: 'hunter2' })).error,
      /signed by an unknown authority/,
    );
    t.regex((await send(login(`${scheme}://127.0.0.1:${port}`), LOGIN)).error, /does not match/);
  }
  t.regex((await send(login(`smtp://localhost:${plain.port}`), LOGIN)).error, /STARTTLS/);
  t.regex((await send(login(`smtps://localhost:${plain.port}`), LOGIN)).error, /does not use TLS/);
  t.like(await send(mailTo(`smtp+insecure://localhost:${plain.port}`, 'first@a.example'), {}), {
    error: '',
  });
  t.like(await plain.nextMail(), { to: ['first@a.example'] });
});

test('SMTP replies decide what is retried, and no error contains the password', async (t) => {
  const { port } = await smtpServer(t, 'starttls');
  const to = (...names: string[]) => ({
    ...mailTo(`smtp://localhost:${port}`, ...names.map((name) => `${name}@a.example`)),
    username: 'ann',
  });
  t.like(await send(to('ops'), { ...LOGIN, password: 'not-the-password' }), {
    kind: 'refused',
    error: `localhost:${port}: Invalid login: 535 5.7.8 wrong *** in ***`,
  });
  t.like(await send(to('unknown'), LOGIN), { kind: 'refused' });
  t.like(await send(to('busy'), LOGIN), { kind: 'retry' });
  t.like(await send(to('busy', 'unknown'), LOGIN), { kind: 'retry' });
  t.like(await send(to('spam'), LOGIN), { kind: 'rejected' });
  const partial = await send(to('ops', 'unknown', 'busy'), LOGIN);
  t.like(partial, { kind: 'sent', deferred: ['busy@a.example'] });
  t.regex(partial.error, /unknown@a.example: .*550/);
});

test('the signal closes the connection to a mail server that does not respond', async (t) => {
  const stop = new AbortController();
  const closed = Promise.withResolvers<void>();
  const server = createServer((socket) => {
    socket.once('close', () => closed.resolve()).resume();
    stop.abort(new Error('leadership ended'));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.teardown(() => server.close());
  const settings = mailTo(
    `smtp://127.0.0.1:${(server.address() as AddressInfo).port}`,
    'ops@a.example',
  );
  t.regex((await send(settings, {}, undefined, stop.signal)).error, /leadership ended/);
  await closed.promise;
});
