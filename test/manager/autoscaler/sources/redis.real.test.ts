// Tests the Redis sources against Debian's redis-server.

import { readFileSync, rmSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import test from 'ava';
import { Redis } from 'ioredis';
import { Connections } from '../../../../manager/autoscaler/sources/connections.ts';
import { redisSource } from '../../../../manager/autoscaler/sources/io/redis.ts';
import type { RedisConnection } from '../../../../manager/integrations/outbound/io/redis.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { RedisListMetric, RedisStreamMetric } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import { freePort } from '../../../support/ports.ts';
import { soon, TestServer, testCertificate } from './support/servers.ts';
import { FakeStore, failure, read } from './support/sources.ts';

/** Time for a request to reach the server. The tests pass even if it takes longer. */
const UNDER_WAY_MS = 100;

type ListFields = Parameters<typeof RedisListMetric.fromPartial>[0];

/** The sources of one test, with a dedicated server. The test itself uses `client` to set up data. */
class Bench {
  readonly server: TestServer;
  readonly client: Redis;
  readonly store = new FakeStore();
  readonly connections = new Connections<RedisConnection>();

  private constructor(server: TestServer, password: string) {
    this.server = server;
    const options = { host: '127.0.0.1', port: server.port, retryStrategy: () => 50 };
    this.client = new Redis(password === '' ? options : { ...options, password });
    this.client.on('error', () => undefined); // Some tests kill the server.
  }

  static async start(password = ''): Promise<Bench> {
    const options = password === '' ? [] : ['--requirepass', password];
    return new Bench(await TestServer.redis(...options), password);
  }

  list(fields: ListFields = {}) {
    const address = `127.0.0.1:${this.server.port}`;
    const metric = RedisListMetric.fromPartial({ address, key: 'jobs', ...fields });
    return redisSource(metric, this.store.dialer(), this.connections);
  }

  stream(stream: string, group: string) {
    const address = `127.0.0.1:${this.server.port}`;
    const metric = RedisStreamMetric.fromPartial({ address, stream, group });
    return redisSource(metric, this.store.dialer(), this.connections);
  }

  /** Returns the number of the server's connections, excluding the test's own. */
  async clients(): Promise<number> {
    return (
      String(await this.client.client('LIST'))
        .trim()
        .split('\n').length - 1
    );
  }

  async stop(): Promise<void> {
    this.client.disconnect();
    await this.server.remove();
  }
}

test('lists, sets, sorted sets and hashes report their length, a missing key 0 and a string an error', async (t) => {
  const bench = await Bench.start();
  t.teardown(() => bench.stop());
  await bench.client.rpush('list', 'a', 'b', 'c');
  await bench.client.sadd('set', 'a', 'b');
  await bench.client.zadd('zset', 1, 'a');
  await bench.client.hset('hash', { a: 1, b: 2, c: 3, d: 4 });
  await bench.client.set('text', '7');
  const length = (key: string) => read(bench.list({ key }));
  t.is(await length('list'), 3);
  t.is(await length('set'), 2);
  t.is(await length('zset'), 1);
  t.is(await length('hash'), 4);
  t.is(await length('missing'), 0);
  t.regex(await failure(bench.list({ key: 'text' })), /key text is a string/);
  await bench.client.lpop('list', 3);
  t.is(await length('list'), 0, 'Redis removes a list with its last element');
});

test('a wrong password, a missing password and an unknown database are errors', async (t) => {
  const bench = await Bench.start('hunter2');
  t.teardown(() => bench.stop());
  await bench.client.rpush('jobs', 'a');
  bench.store.secrets.set('right', 'hunter2\n').set('wrong', 'hunter3');
  t.is(await read(bench.list({ auth: { passwordSecret: 'right' } })), 1);
  const wrong = await failure(bench.list({ auth: { passwordSecret: 'wrong' } }));
  t.regex(wrong, /WRONGPASS/);
  t.notRegex(wrong, /hunter/);
  t.regex(await failure(bench.list()), /NOAUTH/);
  t.regex(await failure(bench.list({ auth: { passwordSecret: 'gone' } })), /secret gone not found/);
  const auth = { passwordSecret: 'right' };
  t.is(await read(bench.list({ database: 3, auth })), 0, 'another database has other keys');
  t.regex(await failure(bench.list({ database: 99, auth })), /DB index is out of range/);
});

test('an updated secret is used from the next reading, and the old connection is closed', async (t) => {
  const bench = await Bench.start('first');
  t.teardown(() => bench.stop());
  await bench.client.rpush('jobs', 'a');
  bench.store.secrets.set('db', 'first');
  const source = bench.list({ auth: { passwordSecret: 'db' } });
  t.is(await read(source), 1);
  await bench.client.config('SET', 'requirepass', 'second');
  t.is(await read(source), 1, 'a connection that is open stays so');
  bench.store.secrets.set('db', 'second');
  t.is(await read(source), 1);
  await soon(async () => (await bench.clients()) === 1);
  bench.store.secrets.set('db', 'third');
  t.regex(await failure(source), /WRONGPASS/);
  source.close();
  await soon(async () => (await bench.clients()) === 0);
});

test('an ACL user with minimal permissions can read metrics', async (t) => {
  const bench = await Bench.start();
  t.teardown(() => bench.stop());
  const rights = ['on', '>pass', '~jobs', '+type', '+llen'];
  await bench.client.call('ACL', 'SETUSER', 'metrics', ...rights);
  bench.store.secrets.set('db', 'pass');
  const auth = { username: 'metrics', passwordSecret: 'db' };
  t.is(await read(bench.list({ auth })), 0);
  t.regex(await failure(bench.list({ key: 'other', auth })), /NOPERM/);
});

test('all metrics of a server share one connection, which closes with the last metric', async (t) => {
  const bench = await Bench.start();
  t.teardown(() => bench.stop());
  const sources = Array.from({ length: 20 }, (_, i) => bench.list({ key: `jobs-${i}` }));
  await Promise.all(sources.map(read));
  await Promise.all(sources.map(read));
  t.is(await bench.clients(), 1);
  for (const source of sources.slice(1)) source.close();
  t.is(await bench.clients(), 1);
  sources[0]?.close();
  await soon(async () => (await bench.clients()) === 0);
  t.is(bench.connections.size, 0);
});

test('readings fail while the server is down and resume when it restarts', async (t) => {
  const bench = await Bench.start();
  t.teardown(() => bench.stop());
  await bench.client.rpush('jobs', 'a', 'b');
  const source = bench.list();
  t.is(await read(source), 2);
  await bench.server.pause(); // Pause the server so that the request is in flight when it is killed.
  const asked = failure(source);
  await delay(UNDER_WAY_MS);
  await bench.server.kill();
  t.regex(await asked, /127\.0\.0\.1:\d+: .*the connection was lost/);
  t.regex(await failure(source), /ECONNREFUSED/);
  await bench.server.start();
  t.is(await read(source), 2, 'and not 0');
});

test('a new connection is opened after a request times out', async (t) => {
  const bench = await Bench.start();
  t.teardown(() => bench.stop());
  await bench.client.rpush('jobs', 'a');
  const source = bench.list();
  t.is(await read(source), 1);
  await bench.server.pause();
  const limit = new AbortController();
  const asked = source.read(limit.signal);
  await delay(UNDER_WAY_MS);
  limit.abort(new ShoalError('deadline-exceeded', 'no answer'));
  await t.throwsAsync(asked, { message: /the connection was lost/ });
  bench.server.resume();
  t.is(await read(source), 1);
  await soon(async () => (await bench.clients()) === 1);
});

test('removing a metric keeps the shared connection open for other metrics', async (t) => {
  const bench = await Bench.start();
  t.teardown(() => bench.stop());
  const [ends, stays] = [bench.list(), bench.list({ key: 'other' })];
  await Promise.all([read(ends), read(stays)]);
  await bench.server.pause();
  const end = new AbortController();
  const [asked, other] = [ends.read(end.signal), read(stays)];
  await delay(UNDER_WAY_MS);
  end.abort(new ShoalError('cancelled', 'the metric source is no longer polled'));
  ends.close();
  bench.server.resume();
  t.like(await asked, { value: 0 }, 'its answer came after all');
  t.is(await other, 0);
});

test('the backlog of a stream is the undelivered plus the unacknowledged entries of its group', async (t) => {
  const bench = await Bench.start();
  t.teardown(() => bench.stop());
  const { client } = bench;
  const source = bench.stream('events', 'workers');
  t.is(await read(source), 0, 'without a stream');
  for (let id = 1; id <= 10; id++) await client.xadd('events', `${id}-0`, 'n', id);
  t.is(await read(source), 10, 'without the group');
  t.is(await read(bench.stream('events', '')), 10, 'no group is asked for');
  await client.xgroup('CREATE', 'events', 'workers', '0');
  t.is(await read(source), 10);
  await client.xreadgroup('GROUP', 'workers', 'c', 'COUNT', 4, 'STREAMS', 'events', '>');
  t.is(await read(source), 10, 'delivered is not done');
  await client.xack('events', 'workers', '1-0', '2-0', '3-0');
  t.is(await read(source), 7);
  await client.xreadgroup('GROUP', 'workers', 'c', 'COUNT', 6, 'STREAMS', 'events', '>');
  await client.xack('events', 'workers', ...Array.from({ length: 10 }, (_, i) => `${i + 1}-0`));
  t.is(await read(source), 0);
  t.is(await read(bench.stream('events', '')), 10, 'the stream is as long as before');
});

test('entries are counted when Redis can no longer report the lag', async (t) => {
  const bench = await Bench.start();
  t.teardown(() => bench.stop());
  const { client } = bench;
  for (let id = 1; id <= 10; id++) await client.xadd('events', `${id}-0`, 'n', id);
  await client.xgroup('CREATE', 'events', 'workers', '0');
  await client.xreadgroup('GROUP', 'workers', 'c', 'COUNT', 4, 'STREAMS', 'events', '>');
  await client.xack('events', 'workers', '1-0', '2-0');
  await client.xdel('events', '7-0');
  const [info] = (await client.call('XINFO', 'GROUPS', 'events')) as unknown[][];
  // ioredis uses RESP 3 here, in which a group is a map. In either format, this test needs a lag of null.
  t.true(JSON.stringify(info).includes('null'), JSON.stringify(info));
  t.is(await read(bench.stream('events', 'workers')), 2 + 5);
});

test('entries that were trimmed before their delivery are no backlog', async (t) => {
  const bench = await Bench.start();
  t.teardown(() => bench.stop());
  const { client } = bench;
  const add = (count: number) =>
    Promise.all(Array.from({ length: count }, () => client.xadd('events', '*', 'n', 1)));
  const take = (count: number) =>
    client.xreadgroup('GROUP', 'workers', 'c', 'COUNT', count, 'NOACK', 'STREAMS', 'events', '>');
  const source = bench.stream('events', 'workers');
  await add(2_000);
  await client.xgroup('CREATE', 'events', 'workers', '0');
  await take(1);
  t.is(await read(source), 1_999);

  await client.call('ACL', 'SETUSER', 'metrics', 'on', '>pass', '~*', '+type', '+xinfo');
  bench.store.secrets.set('db', 'pass');
  const restricted = RedisStreamMetric.fromPartial({
    address: `127.0.0.1:${bench.server.port}`,
    stream: 'events',
    group: 'workers',
    auth: { username: 'metrics', passwordSecret: 'db' },
  });
  t.is(await read(redisSource(restricted, bench.store.dialer(), bench.connections)), 1_999);

  await client.xtrim('events', 'MAXLEN', 600);
  t.is(await read(source), 600);
  await take(597);
  t.is(await read(source), 3);
  await take(3);
  t.is(await read(source), 0);
});

test('the lengths of several keys are added up', async (t) => {
  const bench = await Bench.start();
  t.teardown(() => bench.stop());
  await bench.client.rpush('jobs', 'a', 'b');
  await bench.client.sadd('running', 'c');
  t.is(await read(bench.list({ key: '', keys: 'jobs, running,missing' })), 3);
  t.is(await read(bench.list({ key: 'jobs', keys: 'jobs' })), 2);
});

test('TLS verifies the host name in the certificate, regardless of the dialed address', async (t) => {
  const files = testCertificate('redis');
  const tls = ['--tls-cert-file', files.cert, '--tls-key-file', files.key];
  const server = await TestServer.redis(
    ...['--port', '0', '--tls-port', 'PORT', '--tls-auth-clients', 'no', ...tls],
    ...['--tls-ca-cert-file', files.ca],
  );
  t.teardown(async () => {
    await server.remove();
    rmSync(files.dir, { recursive: true });
  });
  const store = new FakeStore();
  store.secrets.set('ca', readFileSync(files.ca, 'utf8')).set('no-ca', 'hello');
  store.publish('redis', 6379, server.port);
  store.publish('other', 6379, server.port);
  const at = (address: string, caSecret: string) =>
    redisSource(
      RedisListMetric.fromPartial({ address, key: 'jobs', tls: true, auth: { caSecret } }),
      store.dialer(),
      new Connections(),
    );
  t.is(await read(at('redis:6379', 'ca')), 0);
  t.regex(await failure(at('redis:6379', '')), /^redis:6379: .*certificate/);
  t.regex(await failure(at('other:6379', 'ca')), /^other:6379: .*not in the cert's altnames/);
  t.regex(await failure(at('redis:6379', 'no-ca')), /must name a secret with a PEM certificate/);
});

test('rediss:// uses TLS and presents the client certificate when the server requests one', async (t) => {
  const files = testCertificate('redis');
  const tls = ['--tls-cert-file', files.cert, '--tls-key-file', files.key];
  const server = await TestServer.redis(
    ...['--port', '0', '--tls-port', 'PORT', '--tls-auth-clients', 'yes', ...tls],
    ...['--tls-ca-cert-file', files.ca],
  );
  t.teardown(async () => {
    await server.remove();
    rmSync(files.dir, { recursive: true });
  });
  const store = new FakeStore();
  const pem = (...paths: string[]) => paths.map((path) => readFileSync(path, 'utf8')).join('');
  store.secrets.set('ca', pem(files.ca)).set('both', pem(files.cert, files.key));
  store.publish('redis', 6379, server.port);
  const at = (address: string, certificateSecret: string) =>
    redisSource(
      RedisListMetric.fromPartial({
        address,
        key: 'jobs',
        auth: { caSecret: 'ca', certificateSecret },
      }),
      store.dialer(),
      new Connections(),
    );
  t.is(await read(at('rediss://redis:6379', 'both')), 0);
  t.is(await read(at('redis:6379', 'both')), 0, 'roots are for TLS and nothing else');
  t.notRegex(await failure(at('rediss://redis', '')), /it answered/);
});

test('the next address in the list is tried after a failure', async (t) => {
  const bench = await Bench.start();
  t.teardown(() => bench.stop());
  const source = bench.list({
    address: `127.0.0.1:${await freePort()},redis://127.0.0.1:${bench.server.port}`,
  });
  t.regex(await failure(source), /ECONNREFUSED/);
  t.is(await read(source), 0);
});

test('in a Redis cluster the node that owns the key is queried, whichever node is configured', async (t) => {
  const nodes = await Promise.all([TestServer.clusterNode(), TestServer.clusterNode()]);
  t.teardown(async () => {
    await Promise.all(nodes.map((node) => node.remove()));
  });
  const [one, two] = nodes;
  const clients = nodes.map(({ port }) => new Redis({ port, protocol: 2 }));
  for (const client of clients) client.on('error', () => undefined); // The test kills one node.
  const [first, second] = clients;
  if (one === undefined || two === undefined || !first || !second)
    throw new Error('two are asked for');
  t.teardown(() => {
    for (const client of clients) client.disconnect();
  });
  await first.call('CLUSTER', 'ADDSLOTSRANGE', 0, 8_191);
  await second.call('CLUSTER', 'ADDSLOTSRANGE', 8_192, 16_383);
  const [, bus] = /@(\d+)/.exec(String(await second.cluster('NODES'))) ?? [];
  await first.call('CLUSTER', 'MEET', '127.0.0.1', two.port, bus ?? '');
  await soon(async () =>
    (await Promise.all(clients.map((client) => client.cluster('INFO')))).every((info) =>
      String(info).includes('cluster_state:ok'),
    ),
  );
  // The key hashes to slot 12182, which belongs to the second node.
  await second.rpush('foo', 'a', 'b', 'c');
  const store = new FakeStore();
  const connections = new Connections<RedisConnection>();
  const at = (address: string) =>
    redisSource(RedisListMetric.fromPartial({ address, key: 'foo' }), store.dialer(), connections);
  const source = at(`127.0.0.1:${one.port}`);
  t.is(await read(source), 3);
  t.is(await read(source), 3);
  t.is(await read(at(`127.0.0.1:${two.port}`)), 3);
  t.is(connections.size, 1, 'the node that has the key is known after the first time');
  store.publish('shop_redis', 6379, one.port);
  t.regex(await failure(at('shop_redis')), /MOVED/, "a stack's service cannot redirect a manager");
  await two.kill();
  t.regex(await failure(source), /the connection was lost|ECONNREFUSED/);
  await two.start();
  await soon(async () => (await failure(source)) === 'it answered 3');

  await soon(async () => String(await first.cluster('INFO')).includes('cluster_state:ok'));
  await first.call('CLUSTER', 'SETSLOT', 12_182, 'IMPORTING', await second.cluster('MYID'));
  await second.call('CLUSTER', 'SETSLOT', 12_182, 'MIGRATING', await first.cluster('MYID'));
  await second.call('MIGRATE', '127.0.0.1', one.port, 'foo', 0, 60_000);
  const before = connections.size;
  t.is(await read(source), 3, 'the key is read from the node that imports its slot');
  t.is(connections.size, before);
  store.publish('shop_other', 6379, two.port);
  t.is(await read(at('shop_other,shop_redis')), 3);
  t.regex(await failure(at('shop_other')), /ASK/, "a stack's service cannot redirect a manager");
});

test('the master is discovered through Sentinel, and rediscovered when it is lost', async (t) => {
  const [master, other] = await Promise.all([
    TestServer.redis('--requirepass', 'pw'),
    TestServer.redis('--requirepass', 'pw'),
  ]);
  const [watching, guarded] = await Promise.all([
    TestServer.sentinel('jobs-db', master),
    TestServer.sentinel('jobs-db', other, 'pw'),
  ]);
  t.teardown(async () => {
    await Promise.all([master, other, watching, guarded].map((server) => server.remove()));
  });
  const store = new FakeStore();
  store.secrets.set('db', 'pw');
  const at = (fields: { address: string; sentinel: string }) =>
    redisSource(
      RedisListMetric.fromPartial({ key: 'jobs', auth: { passwordSecret: 'db' }, ...fields }),
      store.dialer(),
      new Connections(),
    );
  const both = `127.0.0.1:${watching.port},127.0.0.1:${guarded.port}`;
  const source = at({ address: both, sentinel: 'jobs-db' });
  const client = new Redis({ port: other.port, password: 'pw', protocol: 2 });
  t.teardown(() => client.disconnect());
  await client.rpush('jobs', 'a');
  t.is(await read(source), 0);
  await master.kill();
  t.notRegex(await failure(source), /it answered/);
  t.is(await read(source), 1, 'the next Sentinel is one with a password, and knows another master');
  t.regex(await failure(at({ address: both, sentinel: 'none' })), /has no master named none/);
});

test('a service is reached through its published port, and an unpublished port is reported', async (t) => {
  const bench = await Bench.start();
  t.teardown(() => bench.stop());
  await bench.client.rpush('jobs', 'a');
  bench.store.publish('shoal-test-queue', 6379, bench.server.port);
  t.is(await read(bench.list({ address: 'shoal-test-queue:6379' })), 1);
  const message = await failure(bench.list({ address: 'shoal-test-queue:6380' }));
  t.regex(message, /cannot resolve host name/);
  t.regex(message, /service shoal-test-queue does not publish port 6380 in ingress mode/);
});

test('a server that does not speak the Redis protocol is an error', async (t) => {
  const server = await TestServer.nats();
  t.teardown(() => server.remove());
  const store = new FakeStore();
  store.secrets.set('db', 'hunter2');
  const at = (port: number) =>
    redisSource(
      RedisListMetric.fromPartial({
        address: `127.0.0.1:${port}`,
        key: 'jobs',
        auth: { passwordSecret: 'db' },
      }),
      store.dialer(),
      new Connections(),
    );
  const message = await failure(at(server.port));
  t.notRegex(message, /it answered|hunter2/);
  t.regex(await failure(at(await freePort())), /ECONNREFUSED/);
});
