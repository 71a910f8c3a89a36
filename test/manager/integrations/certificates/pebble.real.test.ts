import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { HttpAcmeClient } from '../../../../manager/integrations/certificates/io/acme-client.ts';
import { readDirectory } from '../../../../manager/integrations/certificates/io/directory.ts';
import { AccountKey } from '../../../../manager/integrations/certificates/io/jws.ts';
import { AcmeTransport } from '../../../../manager/integrations/certificates/io/transport.ts';
import type { CertificateDeps } from '../../../../manager/integrations/certificates/runner.ts';
import type { OpenAcme } from '../../../../manager/integrations/certificates/types.ts';
import { operatorProgram } from '../../../../manager/integrations/outbound/io/operator-program.ts';
import { httpChallengeOf } from '../../../../manager/model/routes/certificates.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import type { Writer } from '../../../../manager/store/types.ts';
import { AcmeSettings } from '../../../../shared/gen/shoal/v1/certificates.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { asObject, asString } from '../../../../shared/json/fields.ts';
import { silentLog } from '../../../../shared/log.ts';
import { NO_PROXIES } from '../../../../shared/model/network/http-proxy.ts';
import { type PebbleOptions, startPebble } from '../../../support/pebble.ts';
import { until } from '../../../support/until.ts';
import { certificateFixture } from './fixture.ts';

const openAcme: OpenAcme = async (account, signal) =>
  new HttpAcmeClient(account, { proxies: NO_PROXIES, clock: systemClock }, signal);

/** Starts Pebble and a stand-in for the proxies, which serves a challenge only after the leader has waited for it. */
async function setUp(t: ExecutionContext, options: Partial<PebbleOptions> = {}) {
  const the = await certificateFixture();
  const applied = new Map<string, string>();
  const site = createServer(({ url = '' }, response) => {
    const answer = applied.get(url);
    response.writeHead(answer === undefined ? 404 : 200).end(answer);
  });
  await once(site.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void site.close());
  const pebble = await startPebble({ httpPort: (site.address() as AddressInfo).port, ...options });
  t.teardown(() => pebble.stop());
  const awaitProxies = async () => {
    for (const record of the.store.all('certificate')) {
      const challenge = httpChallengeOf(record);
      if (challenge)
        applied.set(`/.well-known/acme-challenge/${challenge.token}`, challenge.keyAuthorization);
    }
    return true;
  };
  const settings = { directory: pebble.directory, caPem: pebble.caPem };
  return {
    ...the,
    pebble,
    settings,
    awaitProxies,
    lead(deps: Partial<CertificateDeps> = {}) {
      const stop = the.lead({ clock: systemClock, openAcme, awaitProxies, ...deps });
      t.teardown(stop);
      return stop;
    },
    issued: (host: string) =>
      until(`a certificate for ${host}`, async () => the.record(host)?.acme),
    failed: (host: string) => until(`a failure of ${host}`, async () => the.record(host)?.failure),
    renewed: (host: string, old: Readonly<{ keyPem: string }>) =>
      until(`the renewal of ${host}`, async () => {
        const { acme } = the.record(host) ?? {};
        return acme?.keyPem === old.keyPem ? undefined : acme;
      }),
    /** Deactivates the cluster's account, as its owner can with any ACME client. */
    async deactivateAccount() {
      const { keyPem = '', accountUrl: url = '' } = the.store.get('issuer', pebble.directory) ?? {};
      const transport = new AcmeTransport(pebble.caPem, NO_PROXIES, new AbortController().signal);
      const { data } = await transport.send('GET', pebble.directory);
      const { headers } = await transport.send('HEAD', asString(asObject(data).newNonce));
      const header = { kid: url, url, nonce: headers['replay-nonce'] };
      const body = new AccountKey(keyPem).sign(header, { status: 'deactivated' });
      t.is((await transport.send('POST', url, JSON.stringify(body))).status, 200);
      return url;
    },
    async requestRenewal(host: string) {
      const record = the.record(host);
      if (record)
        await the.writer.write([
          updateAction('certificate', { ...record, renewalRequested: true }),
        ]);
    },
  };
}

test('a host gets a cluster certificate at once, and an ACME certificate after ACME is enabled', async (t) => {
  const the = await setUp(t);
  the.lead();
  await the.route('shop.example.com');
  await until(
    'a cluster certificate',
    async () => the.status('shop.example.com').source === 'cluster',
  );
  t.deepEqual(the.pebble.counts(), { orders: 0, certificates: 0 });
  await the.setAcme(the.settings);
  const first = await the.issued('shop.example.com');
  t.like(the.status('shop.example.com'), {
    source: 'acme',
    pending: false,
    error: '',
    nextAttemptAtMs: first.renewAtMs,
  });
  t.regex(first.issuer, /^Pebble/);

  await the.setAcme({ ...the.settings, email: 'new@example.com' });
  await the.requestRenewal('shop.example.com');
  await until(
    'the renewal',
    async () => the.record('shop.example.com')?.acme?.keyPem !== first.keyPem,
  );
  t.deepEqual(the.pebble.counts(), { orders: 2, certificates: 2 });
  t.is(the.store.get('issuer', the.pebble.directory)?.email, 'new@example.com');
});

test('a leader change before or after any request or write causes one order and one certificate', async (t) => {
  /** Ends the first leadership at step number `last`. Returns false if the order finished in fewer steps. */
  async function interrupt(the: Awaited<ReturnType<typeof setUp>>, last: number): Promise<boolean> {
    const host = `step-${last}.example.com`;
    const before = the.pebble.counts();
    let steps = 0;
    let stopped: Promise<void> | undefined;
    const step = () => {
      steps += 1;
      if (steps === last) stopped = stop();
      if (steps >= last) throw new Error('no longer the leader');
    };
    const around = async <T>(work: () => Promise<T>) => {
      step();
      const result = await work();
      step();
      return result;
    };
    const writer: Writer = { write: (actions) => around(() => the.writer.write(actions)) };
    const stepwise: OpenAcme = async (account, signal) => {
      const client = await openAcme(account, signal);
      return {
        // The number of reads depends on timing, and a read changes nothing.
        findOrder: (name) => client.findOrder(name),
        order: (url) => client.order(url),
        authorization: (url) => client.authorization(url),
        isDeactivated: () => client.isDeactivated(),
        // A moved renewal would be one more write after the order.
        hasRenewalInfo: async () => false,
        renewalInfo: (chain) => client.renewalInfo(chain),
        register: () => around(() => client.register()),
        createOrder: (name) => around(() => client.createOrder(name)),
        validate: (url) => around(() => client.validate(url)),
        finalize: (...args) => around(() => client.finalize(...args)),
        download: (order) => around(() => client.download(order)),
      };
    };
    const remove = await the.route(host);
    await the.setAcme(the.settings);
    const stop = the.lead({
      writer,
      openAcme: stepwise,
      awaitProxies: () => around(the.awaitProxies),
    });
    await until('the last step', async () => stopped !== undefined || the.record(host)?.acme);
    const wasInterrupted = stopped !== undefined;
    await stop();
    const stopSecond = the.lead();
    await the.issued(host);
    t.deepEqual(
      the.pebble.counts(),
      { orders: before.orders + 1, certificates: before.certificates + 1 },
      host,
    );
    t.is(the.record(host)?.attempts.length, 1, host);
    // Delete the account too, so that the next run has the same steps.
    await remove();
    await the.setAcme({});
    await until(
      'an empty store',
      async () => the.store.count('certificate') + the.store.count('issuer') === 0,
    );
    await stopSecond();
    return wasInterrupted;
  }

  const lanes = [1, 2, 3, 4];
  const ends = await Promise.all(
    lanes.map(async (first) => {
      const the = await setUp(t);
      let last = first;
      while (await interrupt(the, last)) last += lanes.length;
      return last;
    }),
  );
  // Each of the seven writes, the five requests and the wait for the proxies is interrupted before and after.
  t.is(Math.min(...ends), 27);
});

test('a short-lived certificate is renewed automatically', async (t) => {
  const the = await setUp(t, { profiles: { default: 6 } });
  await the.route('shop.example.com');
  await the.setAcme(the.settings);
  the.lead();
  const first = await the.issued('shop.example.com');
  await until(
    'the renewal',
    async () => the.record('shop.example.com')?.acme?.keyPem !== first.keyPem,
  );
  t.true((the.record('shop.example.com')?.acme?.notAfterMs ?? 0) > first.notAfterMs);
});

test('orders request the profile of the settings, and rejected nonces are replaced', async (t) => {
  const DAY = 86_400;
  const profiles = { classic: 90 * DAY, shortlived: 6 * DAY };
  const the = await setUp(t, { profiles, rejectedNonces: 10 });
  the.lead();
  for (const [profile, seconds] of Object.entries(profiles)) {
    await the.setAcme({ ...the.settings, profile });
    await the.route(`${profile}.example.com`);
    const { notBeforeMs, notAfterMs } = await the.issued(`${profile}.example.com`);
    t.is(Math.round((notAfterMs - notBeforeMs) / 1000 / DAY), seconds / DAY);
  }
  await the.setAcme({ ...the.settings, profile: 'withdrawn' });
  await the.route('shop.example.com');
  t.regex((await the.failed('shop.example.com')).message, /invalidProfile.*withdrawn/);
});

test('a certificate is replaced at once if its renewal window has moved into the past', async (t) => {
  const the = await setUp(t);
  await the.route('shop.example.com');
  await the.setAcme(the.settings);
  const stop = the.lead();
  const first = await the.issued('shop.example.com');
  const suggest = (start: string, end: string) =>
    the.pebble.setRenewalInfo(first.chainPem, JSON.stringify({ suggestedWindow: { start, end } }));
  const account = {
    keyPem: '',
    url: '',
    eabKey: '',
    settings: AcmeSettings.fromPartial(the.settings),
  };
  const client = await openAcme(account, new AbortController().signal);
  const info = await client.renewalInfo(first.chainPem);
  t.is(info?.retryAfterMs, 6 * 3_600_000);
  await until('a time in the window', async () => {
    const atMs = the.record('shop.example.com')?.acme?.renewAtMs ?? 0;
    return info !== undefined && info.startMs <= atMs && atMs <= info.endMs;
  });
  await stop();

  for (const body of ['{', 'null', '{"suggestedWindow":{"start":"1","end":"2"}}']) {
    await the.pebble.setRenewalInfo(first.chainPem, body);
    t.is(await client.renewalInfo(first.chainPem), undefined, body);
  }
  await suggest('2020-01-02T00:00:00Z', '2020-01-01T00:00:00Z');
  t.is(await client.renewalInfo(first.chainPem), undefined);

  await suggest('2020-01-01T00:00:00Z', '2020-01-02T00:00:00.5+01:00');
  the.lead();
  await the.renewed('shop.example.com', first);
  // One in 256 of Pebble's serial numbers needs a leading zero byte in DER. RFC 9773 keeps that byte in `replaces`, but
  // Pebble then cannot find the certificate, so the order is repeated without the field.
  const isPadded = /^[89A-F]/.test(new X509Certificate(first.chainPem).serialNumber);
  t.deepEqual([the.pebble.counts().orders, the.pebble.replacements()], [2, isPadded ? 0 : 1]);
});

for (const [when, email] of [
  ['an order', 'ops@example.com'],
  ['a change of the email address', 'new@example.com'],
] as const) {
  test(`a deactivated account is replaced during ${when}`, async (t) => {
    const key = Buffer.alloc(32, 0xfb).toString('base64url');
    const the = await setUp(t, { eabKeys: { team: key } });
    const settings = { ...the.settings, eabKeyId: 'team', eabSecret: 'eab' };
    await the.secret('eab', key);
    await the.route('shop.example.com');
    await the.setAcme(settings);
    the.lead();
    const first = await the.issued('shop.example.com');
    const oldUrl = await the.deactivateAccount();
    await the.setAcme({ ...settings, email });
    await Promise.all([the.requestRenewal('shop.example.com'), the.route('new.example.com')]);
    // Pebble refuses to replace a certificate of the old account.
    await the.renewed('shop.example.com', first);
    await the.issued('new.example.com');
    t.not(the.store.get('issuer', the.pebble.directory)?.accountUrl, oldUrl);
    t.deepEqual(the.pebble.counts(), { orders: 3, certificates: 3 });
  });
}

test('failures keep the old certificate, explain themselves and do not delay other hosts', async (t) => {
  const the = await setUp(t, { blockedNames: ['blocked.example.com'] });
  await the.pebble.resolve('broken.example.com', '127.0.0.2');
  await the.route('blocked.example.com,broken.example.com,shop.example.com');
  await the.setAcme(the.settings);
  the.lead();
  const first = await the.issued('shop.example.com');
  t.like(await the.failed('blocked.example.com'), { count: 1, retryAtMs: 0 });
  t.regex(the.status('blocked.example.com').error, /rejectedIdentifier/);
  const failure = await the.failed('broken.example.com');
  t.regex(failure.message, /^the http-01 challenge failed: .*broken\.example\.com/);
  t.true(failure.retryAtMs - failure.atMs >= 120_000);
  t.like(the.status('broken.example.com'), { source: 'cluster', pending: false });

  await the.pebble.resolve('shop.example.com', '127.0.0.2');
  await the.requestRenewal('shop.example.com');
  let { keyPem } = first;
  await until('the failure of a renewal', async () => {
    const { acme, failure } = the.record('shop.example.com') ?? {};
    if (failure !== undefined || acme === undefined || acme.keyPem === keyPem) return failure;
    // Pebble reuses an authorization for 1 order in 100 even with PEBBLE_AUTHZREUSE=0, and then validates nothing.
    keyPem = acme.keyPem;
    await the.requestRenewal('shop.example.com');
    return undefined;
  });
  t.like(the.record('shop.example.com'), { acme: { keyPem }, local: undefined });
  await the.pebble.resolve('shop.example.com', '127.0.0.1');
  await the.requestRenewal('shop.example.com');
  await until('the recovery', async () => the.status('shop.example.com').error === '');
  t.not(the.record('shop.example.com')?.acme?.keyPem, keyPem);
});

test("a wildcard is validated through the operator's program, which also removes the record", async (t) => {
  const the = await setUp(t);
  const directory = mkdtempSync(join(tmpdir(), 'shoal-dns-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const script = String.raw`#!/bin/sh
read -r input; echo "$1 $input" >>"$0.log"
[ "$1" = present ] && path=set-txt || path=clear-txt
echo "$input" | sed 's/"host":"[^"]*",//; s/"name":"\([^"]*\)"/"host":"\1."/' | curl -fsS --noproxy '*' -d @- ${the.pebble.dnsApi}/$path
`;
  writeFileSync(join(directory, 'dns'), script, { mode: 0o700 });
  await the.route('*.example.com');
  await the.setAcme(the.settings);
  const stop = the.lead();
  t.regex(
    await until('the explanation', async () => the.status('*.example.com').error || undefined),
    /acme-dns-program is not configured/,
  );
  await stop();

  the.lead({ dnsProgram: operatorProgram('DNS program', join(directory, 'dns'), silentLog) });
  await the.issued('*.example.com');
  await until('the cleanup', async () => the.record('*.example.com')?.staleTxt.length === 0);
  t.regex(
    readFileSync(join(directory, 'dns.log'), 'utf8'),
    /^present \{"action":"present","host":"\*\.example\.com","value":"([\w-]{43})","name":"_acme-challenge\.example\.com"\}\ncleanup .*"\1".*\n$/,
  );
});

test('external account binding uses the key in a secret', async (t) => {
  const key = Buffer.alloc(32, 0xfb).toString('base64url');
  const the = await setUp(t, { eabKeys: { team: key } });
  await the.route('shop.example.com');
  await the.setAcme(the.settings);
  the.lead();
  t.regex((await the.failed('shop.example.com')).message, /externalAccountRequired/);
  await the.secret('eab', `${key}\n`);
  await the.setAcme({ ...the.settings, eabKeyId: 'team', eabSecret: 'eab' });
  t.truthy(await the.issued('shop.example.com'));
});

test('readDirectory() verifies the server, and connects through the proxy', async (t) => {
  const { pebble, settings } = await setUp(t);
  const { signal } = new AbortController();
  await t.throwsAsync(readDirectory({ ...settings, caPem: '' }, NO_PROXIES, signal), {
    message: /--ca-root/,
  });
  const wrongPath = { ...settings, directory: `${pebble.directory}x` };
  await t.throwsAsync(readDirectory(wrongPath, NO_PROXIES, signal), { message: /status 404/ });

  const port = Number(new URL(pebble.directory).port);
  const proxy = createServer().on('connect', (_request, client) => {
    const server = connect(port, '127.0.0.1', () => client.write('HTTP/1.1 200 OK\r\n\r\n'));
    for (const socket of [client, server]) socket.on('error', () => socket.destroy());
    client.pipe(server).pipe(client);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => void proxy.close());
  const proxies = { ...NO_PROXIES, https: `127.0.0.1:${(proxy.address() as AddressInfo).port}` };
  const info = await readDirectory(
    { ...settings, directory: `https://acme.shoal.test:${port}/dir` },
    proxies,
    signal,
  );
  t.like(info, { requiresEab: false, profiles: ['default'] });
  t.regex(info.termsUrl, /^data:/);
});
