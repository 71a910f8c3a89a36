// Tests the HTTP-based log drivers. The test provides all endpoints, the environment and the home directory.
import { generateKeyPairSync, verify } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { cloudAddresses } from '../../../../../agent/containers/log-drivers/http/addresses.ts';
import { httpDestinations } from '../../../../../agent/containers/log-drivers/http/io/http-destinations.ts';
import { type Log, silentLog } from '../../../../../shared/log.ts';
import type { HttpLogDriver } from '../../../../../shared/model/logging/http-log-options.ts';
import { NO_PROXIES } from '../../../../../shared/model/network/http-proxy.ts';
import { type Certificate, certificatesOf } from '../../../../support/certificates.ts';
import { containerConfig } from '../../../../support/container-config.ts';
import { cloudEnvironment, FakeCloud } from '../../../../support/fake-cloud.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';

const AT = '2026-12-02T01:02:03.456789012Z';
const ID = 'c'.repeat(64);
const GOOGLE_FILE = '.config/gcloud/application_default_credentials.json';

async function setUp(t: ExecutionContext, tls?: Certificate) {
  const cloud = new FakeCloud();
  const server = tls ? createTlsServer(tls, cloud.listener) : createServer(cloud.listener);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const home = mkdtempSync(join(tmpdir(), 'shoal-cloud-'));
  t.teardown(() => {
    server.close();
    rmSync(home, { recursive: true });
  });
  const env = cloudEnvironment(port);
  const addresses = cloudAddresses(env);
  for (const each of Object.values({ ...addresses, awsLogs: addresses.awsLogs('eu-west-1') })) {
    t.is(new URL(each ?? '').host, `127.0.0.1:${port}`);
  }
  const warnings: string[] = [];
  const log: Log = {
    ...silentLog,
    warn: (text, fields) => warnings.push(`${text}: ${fields?.error}`),
    with: () => log,
  };
  const clock = new ManualClock();
  const destinations = httpDestinations({
    hostname: 'h1',
    addresses,
    env,
    home,
    proxies: NO_PROXIES,
    clock,
    random: new SeededRandom(1),
    log,
  });
  const usual = {
    'splunk-url': `http${tls ? 's' : ''}://127.0.0.1:${port}`,
    'splunk-token': 'hidden-token',
    'awslogs-group': 'shop',
    'awslogs-create-group': 'true',
  };
  const sender = (driver: HttpLogDriver, options: Record<string, string> = {}) => {
    const config = containerConfig('', {
      id: ID,
      name: 'web',
      labels: { tier: 'front' },
      logOptions: { ...usual, ...options },
    });
    const { encode, transport, joiner } = destinations(driver, config);
    return (...texts: string[]) => {
      const lines = texts.map((text) => ({
        stream: 1 as const,
        at: AT,
        data: Buffer.from(text),
        partial: false,
      }));
      return transport.send((joiner?.push(lines) ?? lines).flatMap(encode));
    };
  };
  const write = (name: string, data: string | Buffer): string => {
    mkdirSync(dirname(join(home, name)), { recursive: true });
    writeFileSync(join(home, name), data);
    return join(home, name);
  };
  const last = () => cloud.requests.at(-1) ?? t.fail('no request');
  return { cloud, env, clock, warnings, sender, write, last, json: () => JSON.parse(last().body) };
}

test("splunk supports Docker's three formats", async (t) => {
  const { sender, last, json } = await setUp(t);
  await sender('splunk', {
    labels: 'tier',
    'splunk-index': 'i',
    'splunk-source': 's',
    'splunk-sourcetype': 'st',
  })('{"a":1}');
  t.is(last().headers.authorization, 'Splunk hidden-token');
  t.deepEqual(json(), {
    event: { line: '{"a":1}', source: 'stdout', tag: ID.slice(0, 12), attrs: { tier: 'front' } },
    time: '1796173323.456789',
    host: 'h1',
    index: 'i',
    source: 's',
    sourcetype: 'st',
  });
  await sender('splunk', { 'splunk-format': 'json', tag: '' })('{"id":9007199254740993}', '{torn');
  t.regex(last().body, /"line":\{"id":9007199254740993\},"source":"stdout"\}.*"line":"\{torn"/);
  await sender('splunk', {
    'splunk-format': 'raw',
    tag: '{{.Name}}',
    labels: 'tier',
    'splunk-gzip': '1',
    'splunk-index-acknowledgment': 'true',
  })(' ', 'hi');
  t.is(json().event, 'web tier=front hi');
  t.is(last().headers['content-encoding'], 'gzip');
  t.regex(String(last().headers['x-splunk-request-channel']), /^\w{8}(-\w{4}){3}-\w{12}$/);
});

test('splunk verifies the certificate as configured before it sends the token', async (t) => {
  const { authority, leaf } = certificatesOf('SplunkServerDefaultCert');
  const { sender, write, cloud } = await setUp(t, leaf);
  const trusted = { 'splunk-capath': write('ca.pem', authority.cert) };
  await t.throwsAsync(sender('splunk')('a'), { message: /unable to verify/ });
  await t.throwsAsync(sender('splunk', trusted)('a'), { message: /does not match/ });
  t.is(cloud.requests.length, 0);
  await sender('splunk', { ...trusted, 'splunk-caname': 'SplunkServerDefaultCert' })('a');
  await sender('splunk', { 'splunk-insecureskipverify': 'true' })('a');
  t.is(cloud.requests.length, 2);
});

for (const [driver, rejection] of [
  ['splunk', { code: 6 }],
  ['awslogs', { __type: 'InvalidParameterException' }],
  [
    'gcplogs',
    { error: { details: [{ '@type': 'google.logging.v2.WriteLogEntriesPartialErrors' }] } },
  ],
] as const) {
  test(`${driver} keeps its token out of errors, follows no redirect and drops only rejected lines`, async (t) => {
    const { sender, cloud, warnings } = await setUp(t);
    const send = sender(driver);
    for (const status of [307, 400, 403, 429, 503]) {
      cloud.intercept = ({ body, headers }) =>
        body.includes('a line')
          ? [status, `bad ${headers['x-amz-security-token'] ?? headers.authorization}`]
          : undefined;
      await t.throwsAsync(send('a line'), {
        message: new RegExp(`status ${status}: bad (\\w+ )?\\*{3}$`),
      });
    }
    t.false(cloud.requests.some(({ path }) => path === '/moved'));
    t.is(warnings.length, 0);
    cloud.intercept = ({ body }) => (body.includes('a line') ? [400, rejection] : undefined);
    await send('a line');
    t.regex(warnings.join(), /dropped log lines that the logging service rejected/);
  });
}

test('awslogs creates the group and stream if allowed, also after they were deleted', async (t) => {
  const { sender, cloud, json, last } = await setUp(t);
  await t.throwsAsync(sender('awslogs', { 'awslogs-create-group': 'false' })('a'), {
    message: /CreateLogStream.*NotFound/,
  });
  await t.throwsAsync(sender('awslogs', { 'awslogs-create-stream': 'false' })('a'), {
    message: /PutLogEvents.*NotFound/,
  });
  const send = sender('awslogs');
  await send('a', '');
  t.deepEqual(json(), {
    logGroupName: 'shop',
    logStreamName: ID,
    logEvents: [{ timestamp: 1796173323456, message: 'a' }],
  });
  cloud.created.clear();
  await t.throwsAsync(send('b'));
  await send('b');
  await sender('awslogs', { tag: '{{.Name}}' })('c');
  await sender('awslogs', { 'awslogs-stream': 'web', 'awslogs-format': 'json/emf' })('{}');
  t.deepEqual([...cloud.created], ['shop', `shop:${ID}`, 'shop:web']);
  t.is(last().headers['x-amzn-logs-format'], 'json/emf');
});

test('awslogs prefers its option, then the environment, then files, then instance metadata', async (t) => {
  const { sender, cloud, last, env, clock, write } = await setUp(t);
  const signer = async (options = {}) => {
    await sender('awslogs', options)('a');
    return /Credential=(\w+)\/\d+\/(.*)\/logs\//
      .exec(last().headers.authorization ?? '')
      ?.slice(1)
      .join(' ');
  };
  await Promise.all([sender('awslogs')('a'), sender('awslogs')('a')]);
  t.is(await signer(), 'INSTANCE eu-north-1');
  t.is(cloud.requests.filter(({ path }) => path.endsWith('/role')).length, 1);
  const file =
    '\uFEFF[default] # mine\r\naws_access_key_id = FILE\r\naws_secret_access_key=s\r\n[other]\r\naws_access_key_id=NO';
  write('.aws/credentials', Buffer.from(file, 'utf16le'));
  await clock.advance(1_800_000);
  t.is(await signer(), 'FILE eu-north-1');
  write('.aws/config', '[default]\nrole_arn = x');
  await clock.advance(600_000);
  await t.throwsAsync(signer(), { message: /role_arn is not supported/ });
  Object.assign(env, { AWS_ACCESS_KEY_ID: 'ENV', AWS_SECRET_ACCESS_KEY: 's' });
  t.is(await signer({ 'awslogs-region': 'us-east-2' }), 'ENV us-east-2');
  t.is(await signer({ 'awslogs-credentials-endpoint': '/v2/credentials/task' }), 'TASK eu-north-1');
});

test('awslogs abandons a stored JavaScript pattern that would block the daemon', async (t) => {
  const { sender, json, warnings } = await setUp(t);
  await sender('awslogs', { 'awslogs-multiline-pattern': '^(?!b)(a+)+$' })(
    `${'a'.repeat(80)}!`,
    'b',
    'c',
  );
  t.is(json().logEvents.length, 2);
  t.regex(warnings.join(), /multiline pattern is too slow/);
});

test('gcplogs reads the project, instance and token from instance metadata', async (t) => {
  const { sender, json, last } = await setUp(t);
  await sender('gcplogs', { labels: 'tier' })('a', 'b');
  t.is(last().headers.authorization, 'Bearer hidden-of-machine');
  const container = { name: '/web', id: ID, metadata: { tier: 'front' }, command: undefined };
  t.like(json(), {
    logName: 'projects/shop/logs/gcplogs-docker-driver',
    resource: {
      type: 'gce_instance',
      labels: { instance_id: '9007199254740993', zone: 'europe-west1-b' },
    },
    entries: [
      { timestamp: AT, jsonPayload: { message: 'a', instance: { name: 'vm' }, container } },
    ],
  });
  t.true(json().entries[0].insertId < json().entries[1].insertId);
});

test('gcplogs authenticates with a credentials file outside Google Cloud', async (t) => {
  const { sender, cloud, json, last, write, clock } = await setUp(t);
  cloud.intercept = ({ path }) => (path.startsWith('/computeMetadata') ? [404, ''] : undefined);
  const grant = () =>
    new URLSearchParams(cloud.requests.findLast(({ path }) => path === '/token')?.body);
  await t.throwsAsync(sender('gcplogs')('a'), { message: /set gcp-project/ });
  const send = sender('gcplogs', { 'gcp-project': 'mine', 'gcp-meta-id': '7' });
  await t.throwsAsync(send('a'), { message: /no Google credentials/ });
  write(GOOGLE_FILE, '{"private_key": hidden');
  await t.throwsAsync(send('a'), {
    message: /json: the credentials file must be JSON of type service_account or authorized_user$/,
  });
  const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  const key = privateKey.export({ type: 'pkcs8', format: 'pem' });
  write(
    GOOGLE_FILE,
    JSON.stringify({ type: 'service_account', client_email: 'logs@mine', private_key: key }),
  );
  await send('a');
  const [head, claims = '', signature = ''] = (grant().get('assertion') ?? '').split('.');
  t.true(
    verify(
      'sha256',
      Buffer.from(`${head}.${claims}`),
      publicKey,
      Buffer.from(signature, 'base64url'),
    ),
  );
  t.like(JSON.parse(Buffer.from(claims, 'base64url').toString()), {
    iss: 'logs@mine',
    iat: clock.now() / 1_000,
  });
  t.is(last().headers.authorization, 'Bearer hidden-of-file');
  t.like(json(), {
    logName: 'projects/mine/logs/gcplogs-docker-driver',
    resource: { labels: { instance_id: '7' } },
  });
  write(GOOGLE_FILE, JSON.stringify({ type: 'authorized_user', refresh_token: 'r' }));
  await clock.advance(1_800_000);
  await send('a');
  t.is(grant().get('refresh_token'), 'r');
});

test('a request to an unresponsive log receiver times out', async (t) => {
  const { sender, clock } = await setUp(t);
  const silent = createServer(() => void clock.advance(30_000));
  await once(silent.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => silent.close());
  const url = `http://127.0.0.1:${(silent.address() as AddressInfo).port}`;
  await t.throwsAsync(sender('splunk', { 'splunk-url': url })('a'), {
    message: /no response within 30 s/,
  });
});
