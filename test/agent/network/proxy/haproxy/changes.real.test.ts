import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync } from 'node:fs';
import { Agent } from 'node:http';
import { type ClientHttp2Session, connect, createServer } from 'node:http2';
import { text } from 'node:stream/consumers';
import test from 'ava';
import { freePort } from '../../../../support/ports.ts';
import { until } from '../../../../support/until.ts';
import { echoes, echoOf, fixture, issue, openWebSocket, SECRET_HASH } from './fixture.ts';
import type { RealProxy } from './real-proxy.ts';
import { routeOf, serviceOf, updateOf } from './updates.ts';

/** Returns an update that needs a reload, because it adds a user. */
function newUser(name: string) {
  const basicAuth = { secret: 'users', hashes: { [name]: SECRET_HASH } };
  return updateOf({ guarded: serviceOf([routeOf('guarded.test', 1, { basicAuth })]) });
}

/** Sends POST requests, which nothing retries, over HTTP/1.1 with keep-alive and over HTTP/2. */
function startLoad(real: RealProxy, ca: string) {
  const failures: string[] = [];
  const agent = new Agent({ keepAlive: true });
  let session: ClientHttp2Session | undefined;
  const overHttp1 = async () =>
    (await real.send('a.test', '/', { agent, method: 'POST', body: 'x' })).status;
  const overHttp2 = async (): Promise<number> => {
    if (session === undefined || session.closed || session.destroyed) {
      session = connect(`https://127.0.0.1:${real.httpsPort}`, { ca, servername: 'a.test' });
      session.on('error', (error) => failures.push(`${error}`));
    }
    const used = session;
    const stream = used.request({ ':method': 'POST', ':authority': 'a.test' }).end('x');
    try {
      const [[headers]] = await Promise.all([once(stream, 'response'), text(stream)]);
      return headers[':status'];
    } catch (error) {
      // After GOAWAY, a client opens a new connection for the streams that it has not yet sent.
      if (`${error}`.includes('NGHTTP2_REFUSED_STREAM') && used.closed) return overHttp2();
      throw error;
    }
  };
  let isStopped = false;
  let onReply: (() => void) | undefined;
  const loops = [overHttp1, overHttp1, overHttp2, overHttp2].map(async (send) => {
    while (!isStopped) {
      const status = await send().catch(String);
      if (status !== 200) failures.push(`${send.name}: ${status}`);
      onReply?.();
    }
  });
  return {
    async progress() {
      for (let i = 0; i < 16; i++) {
        await new Promise<void>((resolve) => {
          onReply = resolve;
        });
      }
    },
    async stop() {
      isStopped = true;
      await Promise.all(loops);
      agent.destroy();
      session?.close();
      return failures;
    },
  };
}

test.serial(
  'no change loses a request or closes a WebSocket, and only new users reload',
  async (t) => {
    const { real, port } = await fixture(t);
    const issued = [issue('a.test'), issue('a.test')] as const;
    const site = (tasks: number[], fields = {}, service = {}) =>
      serviceOf([routeOf('a.test', port, fields)], tasks, service);
    const chat = serviceOf([routeOf('chat.test', port)]);
    const { certificates } = issued[0];
    const everything = updateOf({ site: site([1]), chat }, { complete: true, certificates });
    await real.proxy.apply(everything);
    const socket = await openWebSocket(real, 'chat.test');
    const load = startLoad(real, issued.map(({ ca }) => ca).join(''));
    t.teardown(async () => void (await load.stop()));
    const admin = serviceOf([routeOf('a.test', port, { path: '/admin', allow: ['10.0.0.0/8'] })]);
    const changes = [
      updateOf({ site: site([2, 3]) }),
      updateOf({ admin }),
      updateOf({ site: site([3, 4], {}, { canary: { taskIds: ['t4'], share: 0.5 } }) }),
      updateOf({ site: site([4]) }),
      updateOf({}, { certificates: issued[1].certificates }),
      updateOf({ site: site([1], { sticky: true, allow: ['127.0.0.0/8'] }), admin: undefined }),
      updateOf({ site: site([1], { allow: ['127.0.0.1/32'] }) }),
      updateOf({ site: site([], {}, { hold: true }) }),
      updateOf({ site: site([2], { name: 'renamed' }) }),
      updateOf({ site: undefined, successor: site([3]) }),
      everything,
    ];
    for (const reloads of [0, 0, 1, 2]) {
      if (reloads > 0) await real.proxy.apply(newUser(`user${reloads}`));
      for (const change of changes) {
        await real.proxy.apply(change);
        if (change.services.get('site')?.backends.size === 0) {
          await until('held requests', async () =>
            (await real.command('show table held')).includes('conn_cur=4'),
          );
        } else await load.progress();
        await real.proxy.sample();
      }
      await real.reopen();
      await real.proxy.apply(everything);
      t.is((await real.processes()).reloads, reloads);
    }
    t.deepEqual(await load.stop(), []);
    t.true(await echoes(socket));
    await until('the deletion of the removed servers', async () => {
      await real.proxy.sample();
      return (await real.command('show servers state')).match(/^\d+ b\d+ /gm)?.length === 2;
    });
  },
);

test.serial('an update to another port and protocol loses no request', async (t) => {
  const { real, port } = await fixture(t);
  const newPort = await freePort();
  const server = createServer((request, response) =>
    request.resume().on('end', () => response.end('new')),
  );
  await once(server.listen(newPort, '127.0.0.2'), 'listening');
  t.teardown(() => server.close());
  const { ca, certificates } = issue('a.test');
  const site = serviceOf([routeOf('a.test', port)]);
  await real.proxy.apply(updateOf({ site }, { complete: true, certificates }));
  const load = startLoad(real, ca);
  t.teardown(async () => void (await load.stop()));
  const routes = [routeOf('a.test', newPort, { protocol: 'h2c' })];
  const previousTargets = [{ route: 'default', port, protocol: 'http', taskIds: ['t1'] }];
  for (const tasks of [[1], [1, 2], [2]]) {
    await real.proxy.apply(updateOf({ site: serviceOf(routes, tasks, { previousTargets }) }));
    await load.progress();
  }
  t.deepEqual(await load.stop(), []);
  t.is((await real.send('a.test')).body, 'new');
});

test.serial('a failed save of the configuration is retried without another change', async (t) => {
  const { real, port } = await fixture(t);
  const site = (task: number) => serviceOf([routeOf('a.test', port)], [task]);
  await real.proxy.apply(updateOf({ site: site(1) }, { complete: true }));
  const [obstacle, config] = [`${real.directory}/file.tmp`, `${real.directory}/haproxy.cfg`];
  mkdirSync(obstacle);
  await real.proxy.apply(updateOf({ site: site(2) }));
  await until('the failure', async () => real.warnings.length > 0);
  t.false(existsSync(config));
  rmdirSync(obstacle);
  await until('the configuration', async () => existsSync(config));
  t.regex(readFileSync(config, 'utf8'), /server \w+ 127\.0\.0\.2:/);
});

test.serial('an idle connection survives a reload, and uses the new state', async (t) => {
  const { real, port } = await fixture(t);
  const site = (task: number) => serviceOf([routeOf('a.test', port)], [task]);
  await real.proxy.apply(updateOf({ site: site(1) }, { complete: true }));
  const agent = new Agent({ keepAlive: true });
  const options = { agent, localAddress: '127.0.0.7' };
  await real.send('a.test', '/', options);
  const many = Array.from({ length: 200 }, (_, i) => [
    `s${i}`,
    serviceOf([routeOf(`s${i}.test`, port)], [3]),
  ]);
  await real.proxy.apply(updateOf(Object.fromEntries(many)));
  await real.proxy.apply(updateOf({ site: site(2) }));
  t.is((await real.processes()).oldWorkers.length, 1);
  t.like(echoOf(await real.send('a.test', '/', options)), {
    task: 2,
    headers: { 'x-forwarded-for': '127.0.0.7' },
  });
  t.is(echoOf(await real.send('s199.test')).task, 3);
  await until(
    'the exit of the old worker',
    async () => (await real.processes()).oldWorkers.length === 0,
  );
});

test.serial('keeps at most 16 old workers', async (t) => {
  const { real, port } = await fixture(t);
  await real.proxy.apply(
    updateOf({ chat: serviceOf([routeOf('chat.test', port)]) }, { complete: true }),
  );
  const sockets = [];
  for (let i = 0; i < 17; i++) {
    sockets.push(await openWebSocket(real, 'chat.test'));
    await real.proxy.apply(newUser(`user${i}`));
  }
  await until(
    'the exit of the oldest worker',
    async () => (await real.processes()).oldWorkers.length === 16,
  );
  t.deepEqual(
    await Promise.all(sockets.map(echoes)),
    sockets.map((_, i) => i > 0),
  );
});

test.serial('an unusable certificate keeps the previous one and blocks nothing', async (t) => {
  const { real, port } = await fixture(t);
  const [first, second, other] = [issue('a.test'), issue('a.test'), issue('b.test')];
  const site = serviceOf([routeOf('a.test', port, { hosts: ['a.test', 'b.test'] })]);
  await real.proxy.apply(updateOf({ site }, { complete: true, certificates: first.certificates }));
  const weak = execFileSync(
    '/usr/bin/openssl',
    'req -x509 -newkey rsa:512 -nodes -subj /CN=weak -keyout -'.split(' '),
    {
      encoding: 'utf8',
      stdio: 'pipe',
    },
  );
  const certificates = new Map([
    ['a.test', { ...second.certificate, keyPem: first.certificate.keyPem }],
    ['text.test', { host: 'text.test', chainPem: 'not PEM', keyPem: '' }],
    ['weak.test', { host: 'weak.test', chainPem: weak, keyPem: weak }],
    ...other.certificates,
  ]);
  await real.proxy.apply(updateOf({}, { certificates }));
  t.is(real.warnings.length, 3);
  await real.proxy.apply(newUser('ann'));
  t.is((await real.send('a.test', '/', { ca: first.ca })).status, 200);
  t.is((await real.send('b.test', '/', { ca: other.ca })).status, 200);

  await real.reopen();
  await real.proxy.apply(updateOf({ site }, { complete: true, certificates: second.certificates }));
  t.is((await real.send('a.test', '/', { ca: second.ca })).status, 200);
  await t.throwsAsync(real.send('b.test', '/', { ca: other.ca }), { message: /unrecognized name/ });
  t.deepEqual(
    readdirSync(real.directory).filter((name) => name.startsWith('_')),
    ['_a.test'],
  );
});

test.serial(
  'a crashed worker returns with the current state, with or without shoald',
  async (t) => {
    const { real, port } = await fixture(t);
    const { ca, certificates } = issue('a.test');
    const site = (task: number) => serviceOf([routeOf('a.test', port)], [task]);
    const task = async () => echoOf(await real.send('a.test', '/', { ca })).task;
    await real.proxy.apply(updateOf({ site: site(1) }, { complete: true, certificates }));
    await real.proxy.apply(updateOf({ site: site(2) }));
    const config = `${real.directory}/haproxy.cfg`;
    t.false(existsSync(config) && readFileSync(config, 'utf8').includes('127.0.0.1'));
    const { worker } = await real.processes();
    process.kill(Number(worker), 'SIGKILL');
    await until('a new worker', async () => (await real.processes()).worker !== worker);
    t.is(await until('a reply', task), 2);

    await real.proxy.apply(updateOf({ site: site(3) }));
    await real.proxy.close();
    await real.stop();
    await real.start(real.args);
    t.is(await until('a reply', task), 3);
  },
);

test.serial(
  'a task that is added at run time receives requests on reused connections',
  async (t) => {
    const { real, port } = await fixture(t);
    const site = (task: number) => serviceOf([routeOf('a.test', port)], [task]);
    await real.proxy.apply(updateOf({ site: site(1) }, { complete: true }));
    await real.proxy.apply(updateOf({ site: site(2) }));
    const agent = new Agent({ keepAlive: true });
    await t.notThrowsAsync(
      until('a reused connection', async () => {
        await real.send('a.test', '/', { agent });
        return /\.reuse\.1:\w+:u64:[1-9]/.test(await real.command('show stat b0 4 -1 typed'));
      }),
    );
  },
);
