// Tests the NATS source against Debian's nats-server.
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { AckPolicy, jetstream, jetstreamManager } from '@nats-io/jetstream';
import { type NatsConnection as Client, connect, nkeys } from '@nats-io/transport-node';
import test, { type ExecutionContext } from 'ava';
import { Connections } from '../../../../manager/autoscaler/sources/connections.ts';
import {
  consumerBacklog,
  type NatsConnection,
  natsSource,
} from '../../../../manager/autoscaler/sources/io/nats.ts';
import type { Source } from '../../../../manager/autoscaler/sources/poller.ts';
import { ConcurrencyLimit } from '../../../../manager/autoscaler/sources/queue-limits.ts';
import { NatsMetric } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { freePort } from '../../../support/ports.ts';
import { soon, TestServer, testCertificate } from './support/servers.ts';
import { FakeStore, failure, read } from './support/sources.ts';

const { createAccount, createOperator, createUser } = nkeys;
type KeyPair = ReturnType<typeof createUser>;
type Fields = Parameters<typeof NatsMetric.fromPartial>[0];

function seedOf(pair: KeyPair): string {
  return new TextDecoder().decode(pair.getSeed());
}

/** Returns a NATS JWT with claims about `subject`, signed by `issuer`. */
function signed(issuer: KeyPair, subject: string, nats: object): string {
  const part = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url');
  const claims = {
    jti: 'test',
    iat: 1_700_000_000,
    iss: issuer.getPublicKey(),
    sub: subject,
    nats,
  };
  const text = `${part({ typ: 'JWT', alg: 'ed25519-nkey' })}.${part({ ...claims, name: 'test' })}`;
  return `${text}.${Buffer.from(issuer.sign(Buffer.from(text))).toString('base64url')}`;
}

/** Writes a configuration file and returns the server arguments that load it. */
function configured(t: Pick<ExecutionContext, 'teardown'>, text: string): string[] {
  const dir = mkdtempSync(join(tmpdir(), 'shoal-source-'));
  t.teardown(() => rmSync(dir, { recursive: true }));
  const path = join(dir, 'nats.conf');
  writeFileSync(path, text);
  return ['-c', path];
}

/** Timeout for a server that is expected to respond. It is long so that a slow server does not fail a test. */
const PATIENCE_MS = 30_000;

class Bench {
  readonly server: TestServer;
  readonly store = new FakeStore();
  readonly connections = new Connections<NatsConnection>();

  private constructor(server: TestServer) {
    this.server = server;
  }

  static async start(...options: readonly string[]): Promise<Bench> {
    return new Bench(await TestServer.nats(...options));
  }

  get url(): string {
    return `nats://127.0.0.1:${this.server.port}`;
  }

  source(fields: Fields = {}, withinMs = PATIENCE_MS) {
    const named = { url: this.url, stream: 'JOBS', consumer: 'workers', ...fields };
    const access = this.store.dialer();
    return natsSource(
      NatsMetric.fromPartial(named),
      access,
      this.connections,
      systemClock,
      withinMs,
    );
  }

  /** Runs `work` with a separate client that belongs to the test. */
  async with<T>(work: (client: Client) => Promise<T>): Promise<T> {
    const client = await connect({ servers: this.url });
    try {
      return await work(client);
    } finally {
      await client.close();
    }
  }

  /** Creates a stream with `count` messages and a consumer. */
  async fill(count: number): Promise<void> {
    await this.with(async (client) => {
      const manager = await jetstreamManager(client, { checkAPI: false });
      await manager.streams.add({ name: 'JOBS', subjects: ['jobs'] });
      await manager.consumers.add('JOBS', {
        durable_name: 'workers',
        ack_policy: AckPolicy.Explicit,
      });
      const stream = jetstream(client);
      for (let n = 0; n < count; n++) await stream.publish('jobs', String(n));
    });
  }

  stop(): Promise<void> {
    return this.server.remove();
  }
}

test('only workers with an open pull request can be free', async (t) => {
  const bench = await Bench.start();
  t.teardown(() => bench.stop());
  await bench.fill(1);
  const measure = (source: Source) => source.read(new AbortController().signal);
  const [pulled, pushed] = [bench.source(), bench.source({ consumer: 'pushed' })];
  t.teardown(() => [pulled, pushed].forEach((source) => void source.close()));
  await bench.with(async (client) => {
    const consumer = await jetstream(client).consumers.get('JOBS', 'workers');
    await consumer.next();
    t.deepEqual(await measure(pulled), { value: 1, maxFreeWorkers: 0 });
    const next = consumer.next();
    await soon(async () => (await consumer.info()).num_waiting === 1);
    t.deepEqual(await measure(pulled), { value: 1, maxFreeWorkers: 1 });
    await jetstream(client).publish('jobs', 'last');
    await next;

    const manager = await jetstreamManager(client, { checkAPI: false });
    const config = { durable_name: 'pushed', deliver_subject: 'inbox' };
    await manager.consumers.add('JOBS', { ...config, ack_policy: AckPolicy.Explicit });
    t.deepEqual(await measure(pushed), { value: 2 });
  });
});

test('messages beyond max_ack_pending do not count once that limit is reached', async (t) => {
  const bench = await Bench.start();
  t.teardown(() => bench.stop());
  await bench.fill(7);
  const source = bench.source();
  t.teardown(() => source.close());
  const measure = () => source.read(new AbortController().signal);
  await bench.with(async (client) => {
    const manager = await jetstreamManager(client, { checkAPI: false });
    await manager.consumers.update('JOBS', 'workers', { max_ack_pending: 2 });
    const consumer = await jetstream(client).consumers.get('JOBS', 'workers');
    await consumer.next();
    t.like(await measure(), { value: 7, uncertain: { jobs: 5 } });
    await consumer.next();
    t.like(await measure(), { value: 2, held: 5, uncertain: undefined });
    // Debian's server is too old to pause a consumer.
    const paused = { ...(await consumer.info()), num_ack_pending: 0, paused: true };
    t.like(consumerBacklog(paused, new ConcurrencyLimit(), 0), { value: 0, held: 5 });
  });
});

test('no socket stays open if a server hangs in the TLS handshake', async (t) => {
  const sockets = new Set<Socket>();
  let handshakes = 0;
  const server = createServer((socket) => {
    sockets.add(socket);
    socket.on('error', () => undefined).on('close', () => sockets.delete(socket));
    socket.once('data', () => handshakes++).write('INFO {"tls_required":true}\r\n');
  });
  const port = await freePort();
  await once(server.listen(port, '127.0.0.1'), 'listening');
  t.teardown(() => void server.close());
  const metric = NatsMetric.fromPartial({ url: `tls://127.0.0.1:${port}` });
  const source = natsSource(metric, new FakeStore().dialer(), new Connections(), systemClock);
  await soon(async () => (await failure(source)) !== '' && handshakes > 0);
  await t.notThrowsAsync(soon(() => sockets.size === 0, PATIENCE_MS));
});

test('the backlog of a consumer is its undelivered plus its unacknowledged messages', async (t) => {
  const bench = await Bench.start();
  t.teardown(() => bench.stop());
  await bench.fill(7);
  const source = bench.source();
  t.is(await read(source), 7);
  await bench.with(async (client) => {
    const consumer = await jetstream(client).consumers.get('JOBS', 'workers');
    const taken = await consumer.fetch({ max_messages: 3, expires: 2_000 });
    let acknowledged = 0;
    for await (const message of taken) {
      if (acknowledged === 2) continue;
      await message.ackAck();
      acknowledged += 1;
    }
  });
  t.is(await read(source), 5, 'one was delivered and is not done');
  source.close();
});

test('a missing stream or consumer is an error that names it, not 0', async (t) => {
  const bench = await Bench.start();
  t.teardown(() => bench.stop());
  await bench.fill(1);
  t.regex(await failure(bench.source({ stream: 'OTHER' })), /stream OTHER.*stream not found/);
  t.regex(await failure(bench.source({ consumer: 'gone' })), /consumer gone.*consumer not found/);
  t.is(await read(bench.source()), 1);
  t.is(bench.connections.size, 1, 'they share a connection');
});

test('the error for a wrong password omits the password, and an updated secret takes effect', async (t) => {
  const bench = await Bench.start('--user', 'me', '--pass', 'hunter2');
  t.teardown(() => bench.stop());
  bench.store.secrets.set('nats', 'hunter3');
  const source = bench.source({ auth: { username: 'me', passwordSecret: 'nats' } });
  const wrong = await failure(source);
  t.regex(wrong, /authorization violation/i);
  t.notRegex(wrong, /hunter/);
  t.regex(await failure(bench.source()), /authorization violation/i);
  bench.store.secrets.set('nats', 'hunter2');
  t.regex(await failure(source), /stream not found/, 'it was let in');
});

test('a token is sent when the metric names a token secret', async (t) => {
  const bench = await Bench.start('--auth', 'the-token');
  t.teardown(() => bench.stop());
  bench.store.secrets.set('nats', 'the-token\n');
  t.regex(await failure(bench.source({ auth: { tokenSecret: 'nats' } })), /stream not found/);
});

test('a server without JetStream is an error', async (t) => {
  const server = await TestServer.natsWithoutJetStream();
  t.teardown(() => server.remove());
  const store = new FakeStore();
  const metric = { url: `nats://127.0.0.1:${server.port}`, stream: 'S', consumer: 'C' };
  const source = natsSource(
    NatsMetric.fromPartial(metric),
    store.dialer(),
    new Connections(),
    systemClock,
    PATIENCE_MS,
  );
  t.regex(await failure(source), /jetstream/i);
  source.close();
});

test('a request fails when the server is killed, and readings resume when it restarts', async (t) => {
  const bench = await Bench.start();
  t.teardown(() => bench.stop());
  await bench.fill(4);
  const source = bench.source();
  t.is(await read(source), 4);
  await bench.server.pause();
  const asked = failure(source);
  await delay(100);
  await bench.server.kill();
  t.notRegex(await asked, /it answered/);
  t.regex(await failure(source), /ECONNREFUSED/);
  await bench.server.start();
  let value = 0;
  await soon(async () => {
    value = await read(source).catch(() => -1);
    return value >= 0;
  });
  t.is(value, 4);
  source.close();
});

test('a request to a hung server times out, and the connection is reused when the server resumes', async (t) => {
  const bench = await Bench.start();
  t.teardown(() => bench.stop());
  await bench.fill(2);
  const source = bench.source({}, 4_000);
  t.is(await read(source), 2);
  await bench.server.pause();
  t.regex(await failure(source), /timeout|time-out|timed out/i);
  bench.server.resume();
  t.is(await read(source), 2);
  source.close();
});

for (const [title, greet, message] of [
  ['sends nothing', () => undefined, /did not send a NATS INFO line/],
  ['closes the connection', (socket) => socket.destroy(), /not a NATS server/],
  ['speaks another protocol', (socket) => socket.write('220 smtp\r\n'), /not a NATS server/],
  ['sends an oversized line', (socket) => socket.write('x'.repeat(300_000)), /not a NATS server/],
] as const satisfies readonly (readonly [string, (socket: Socket) => unknown, RegExp])[]) {
  test(`a server that ${title} causes an error and leaks no socket`, async (t) => {
    const sockets = new Set<Socket>();
    const server = createServer((socket) => {
      sockets.add(socket);
      socket.on('error', () => undefined); // The client resets some connections.
      socket.once('close', () => sockets.delete(socket));
      socket.resume();
      greet(socket);
    });
    const port = await freePort();
    const listening = Promise.withResolvers<void>();
    server.listen(port, '127.0.0.1', () => listening.resolve());
    await listening.promise;
    t.teardown(() => server.close());
    const metric = { url: `nats://127.0.0.1:${port}`, stream: 'S', consumer: 'C' };
    const access = new FakeStore().dialer();
    const source = natsSource(
      NatsMetric.fromPartial(metric),
      access,
      new Connections(),
      systemClock,
      // Only the silent server is meant to time out, also if other tests block this process.
      title === 'sends nothing' ? undefined : 60_000,
    );
    t.regex(await failure(source), message);
    t.regex(await failure(source), message);
    await soon(() => sockets.size === 0);
  });
}

test('the next server in the list is tried after a failure', async (t) => {
  const bench = await Bench.start();
  t.teardown(() => bench.stop());
  await bench.fill(3);
  const source = bench.source({ url: `nats://127.0.0.1:${await freePort()},${bench.url}` });
  t.regex(await failure(source), /ECONNREFUSED/);
  t.is(await read(source), 3);
  t.is(await read(source), 3, 'and stays in use');
  source.close();
});

test('tls:// verifies the host name in the certificate and rejects a server without TLS', async (t) => {
  const files = testCertificate('nats');
  const server = await TestServer.nats('--tls', '--tlscert', files.cert, '--tlskey', files.key);
  const bench = await Bench.start();
  t.teardown(async () => {
    await Promise.all([server.remove(), bench.stop()]);
    rmSync(files.dir, { recursive: true });
  });
  bench.store.secrets.set('ca', readFileSync(files.ca, 'utf8'));
  for (const name of ['nats', 'other']) bench.store.publish(name, 4222, server.port);
  const at = (url: string, caSecret: string) => failure(bench.source({ url, auth: { caSecret } }));
  t.regex(await at('tls://nats:4222', 'ca'), /stream not found/);
  t.regex(await at('tls://nats:4222', ''), /certificate/);
  t.regex(await at('nats://nats:4222', 'ca'), /stream not found/);
  t.regex(await at('nats://nats:4222', ''), /the server requires TLS: use tls:/);
  t.regex(await at('tls://other:4222', 'ca'), /altnames/);
  t.regex(await at(bench.url.replace('nats://', 'tls://'), 'ca'), /does not support 'tls'/);
});

test('the client authenticates with a credentials file or a bare nkey seed', async (t) => {
  const user = createUser();
  const seed = new TextDecoder().decode(user.getSeed());
  const config = `authorization { users = [ { nkey: ${user.getPublicKey()} } ] }`;
  const bench = await Bench.start(...configured(t, config));
  t.teardown(() => bench.stop());
  const source = (credentialsSecret: string) => bench.source({ auth: { credentialsSecret } });
  bench.store.secrets.set('nkey', `${seed}\n`).set('other', seedOf(createUser())).set('no', 'SUX');
  t.regex(await failure(source('nkey')), /stream not found/, 'it was let in');
  const refused = await failure(source('other'));
  t.regex(refused, /authorization violation/i);
  t.notRegex(refused, /SU[A-Z2-7]{20}/);
  t.regex(await failure(source('no')), /a NATS credentials file or a user NKey seed/);
  t.regex(await failure(bench.source()), /authorization violation/i);
});

test("the credentials file of a user signed by an operator's account is accepted", async (t) => {
  const [operator, system, account, user] = [
    createOperator(),
    createAccount(),
    createAccount(),
    createUser(),
  ];
  const limits = { subs: -1, data: -1, payload: -1, imports: -1, exports: -1, wildcards: true };
  const connections = { conn: -1, leaf: -1 };
  const jetStream = { mem_storage: -1, disk_storage: -1, streams: -1, consumer: -1 };
  const accountJwt = (of: KeyPair, more: object) =>
    signed(operator, of.getPublicKey(), {
      type: 'account',
      version: 2,
      limits: { ...limits, ...connections, ...more },
    });
  const operatorJwt = signed(operator, operator.getPublicKey(), { type: 'operator', version: 2 });
  const userJwt = signed(account, user.getPublicKey(), {
    type: 'user',
    version: 2,
    subs: -1,
    data: -1,
    payload: -1,
  });
  const config = `operator: ${operatorJwt}
system_account: ${system.getPublicKey()}
resolver: MEMORY
resolver_preload: {
  ${system.getPublicKey()}: ${accountJwt(system, {})}
  ${account.getPublicKey()}: ${accountJwt(account, jetStream)}
}`;
  const bench = await Bench.start(...configured(t, config));
  t.teardown(() => bench.stop());
  const file = (jwt: string) => `-----BEGIN NATS USER JWT-----
${jwt}
------END NATS USER JWT------

************************* IMPORTANT *************************
NKEY Seed printed below can be used to sign and prove identity.

-----BEGIN USER NKEY SEED-----
${seedOf(user)}
------END USER NKEY SEED------

*************************************************************
`;
  const forged = userJwt.replace(/[^.]+$/, operatorJwt.replace(/.*\./, ''));
  bench.store.secrets.set('creds', file(userJwt)).set('forged', file(forged));
  const source = (credentialsSecret: string) => bench.source({ auth: { credentialsSecret } });
  t.regex(await failure(source('creds')), /stream not found/, 'it was let in');
  t.regex(await failure(source('forged')), /authorization violation/i);
});

test('the client certificate is presented when the server requests one', async (t) => {
  const files = testCertificate('nats');
  const tls = ['--tlsverify', '--tlscert', files.cert, '--tlskey', files.key];
  const server = await TestServer.nats(...tls, '--tlscacert', files.ca);
  t.teardown(async () => {
    await server.remove();
    rmSync(files.dir, { recursive: true });
  });
  const store = new FakeStore();
  const pem = (...paths: string[]) => paths.map((path) => readFileSync(path, 'utf8')).join('');
  store.secrets.set('ca', pem(files.ca)).set('both', pem(files.cert, files.key));
  store.secrets.set('no-key', pem(files.cert));
  store.publish('nats', 4222, server.port);
  const at = (certificateSecret: string) =>
    failure(
      natsSource(
        NatsMetric.fromPartial({
          url: 'tls://nats:4222',
          stream: 'JOBS',
          consumer: 'workers',
          auth: { caSecret: 'ca', certificateSecret },
        }),
        store.dialer(),
        new Connections(),
        systemClock,
        PATIENCE_MS,
      ),
    );
  t.regex(await at('both'), /stream not found/);
  t.notRegex(await at(''), /stream not found|it answered/);
  t.regex(await at('no-key'), /a PEM certificate and its unencrypted private key/);
});
