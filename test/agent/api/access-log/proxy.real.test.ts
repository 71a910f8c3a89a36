// Sends requests through each supported HAProxy version, and reads them from the access log.

import { once } from 'node:events';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { Agent } from 'node:http';
import { syncBuiltinESMExports } from 'node:module';
import { connect } from 'node:net';
import os from 'node:os';
import test, { type ExecutionContext } from 'ava';
import type { ProxyUpdate } from '../../../../agent/network/proxy/types.ts';
import type { AccessEntryJson } from '../../../../shared/docker/api/access-log.ts';
import { HttpIngressSettings } from '../../../../shared/gen/shoal/v1/ingress.ts';
import { HAPROXY_VERSIONS, haproxyBinary } from '../../../support/haproxy.ts';
import { freePort } from '../../../support/ports.ts';
import { until } from '../../../support/until.ts';
import {
  echoes,
  fixture,
  issue,
  openWebSocket,
  SECRET_HASH,
} from '../../network/proxy/haproxy/fixture.ts';
import { routeOf, serviceOf, updateOf } from '../../network/proxy/haproxy/updates.ts';
import { LOGGING, openAccessLog, readAll } from './fixture.ts';

// HAProxy drops a line if another of its threads is preempted while it writes one. These tests need every line, so the
// proxy gets only one thread.
os.availableParallelism = () => 1;
syncBuiltinESMExports();

const USERS = { secret: 'users', hashes: { ann: SECRET_HASH } };

async function loggingProxy(t: ExecutionContext, binary: string) {
  const { real, port } = await fixture(t, binary);
  const log = openAccessLog(t, real.directory);
  let seen = 0;
  return {
    real,
    port,
    log,
    apply(services: Parameters<typeof updateOf>[0], fields: Partial<ProxyUpdate> = {}) {
      const update = updateOf(services, { settings: LOGGING, ...fields });
      log.update(update);
      return real.proxy.apply(update);
    },
    /** Returns the next entry of the log. */
    async next(): Promise<AccessEntryJson> {
      const entry = await until(`entry ${seen}`, async () => (await readAll(log))[seen]);
      seen += 1;
      return entry;
    },
  };
}

for (const version of HAPROXY_VERSIONS) {
  test(`HAProxy ${version} logs responses, rejections and failures without credentials`, async (t) => {
    const { real, port, apply, next } = await loggingProxy(t, haproxyBinary(version));
    const { ca, certificates } = issue('a.test');
    const routes = (host: string, fields = {}) => serviceOf([routeOf(host, port, fields)]);
    await apply(
      {
        web: serviceOf([routeOf('a.test', port)], [1], { serviceName: 'shop_web' }),
        moved: routes('moved.test', { redirect: true }),
        closed: routes('closed.test', { allow: ['192.0.2.0/24'] }),
        login: routes('login.test', { basicAuth: USERS }),
        slow: routes('slow.test', { timeoutMs: 50 }),
        empty: serviceOf([routeOf('empty.test', port)], []),
        wrong: serviceOf([routeOf('wrong.test', await freePort())]),
      },
      { complete: true, certificates },
    );
    const headers = {
      authorization: 'Bearer hunter2',
      cookie: 'session=hunter2',
      referer: 'https://ann:hunter2@b.test/from?key=hunter2',
      'user-agent': 'curl "8"\t\u009b2J',
    };
    await real.send(
      'a.test',
      '/cart;jsessionid=hunter2?token=hunter2==&hunter2=&hunter2==&page=2',
      { headers },
    );
    const first = await next();
    t.like(first, {
      ...{ Node: 'h1', Client: '127.0.0.1', Scheme: 'http', Protocol: 'HTTP/1.1', Method: 'GET' },
      ...{ Host: 'a.test', Path: '/cart;***', Query: 'token=***&***&***&page=***', Status: 200 },
      ...{ ServiceID: 'web', Service: 'shop_web', Route: 'default', TaskID: 't1' },
      ...{ UserAgent: 'curl %228%22%09%9B2J', Referer: 'https://b.test/from', Error: undefined },
    });
    t.true((first.SentBytes ?? 0) > 0 && (first.ReceivedBytes ?? 0) > 0);
    t.notRegex(JSON.stringify(first), /hunter2/);
    await real.send('a.test', `/${'x'.repeat(5000)}?${'y=1&'.repeat(500)}`, {
      ca,
      servername: 'a.test',
    } as object);
    t.like(await next(), { Scheme: 'https', Path: `/${'x'.repeat(1399)}`, Status: 200 });

    for (const [host, path, Status, ServiceID, why] of [
      ['a.test', '/fail', 500, 'web', undefined],
      ['moved.test', '/', 308, 'moved', undefined],
      ['closed.test', '/', 403, 'closed', 'the route does not allow this client'],
      ['login.test', '/', 401, 'login', 'the credentials are missing or wrong'],
      ['none.test', '/', 404, undefined, 'no route matches this host name and path'],
      ['slow.test', '/hang', 504, 'slow', "the task did not respond within the route's timeout"],
      ['empty.test', '/', 503, 'empty', 'the service has no task that is ready'],
      ['wrong.test', '/', 503, 'wrong', 'the task refused the connection or is unreachable'],
    ] as const) {
      await real.send(host, path);
      t.like(await next(), { Host: host, Path: path, Status, ServiceID, Error: why });
    }

    const raw = async (text: string) => {
      const socket = connect(real.httpPort, '127.0.0.1').on('error', () => socket.destroy());
      if (text === '') socket.end();
      else socket.write(text);
      await once(socket.resume(), 'close');
    };
    await raw('');
    await raw('GET /\x1b[2J\0 nonsense\r\n\r\n');
    t.like(await next(), {
      Client: '127.0.0.1',
      Status: 400,
      Method: undefined,
      Error: 'the request is malformed, or its path is ambiguous',
    });
    await raw(
      'GET http://ann:hunter2@a.test/x HTTP/1.1\r\nHost: ann:hunter2@a.test\r\nConnection: close\r\n\r\n',
    );
    t.notRegex(JSON.stringify(await next()), /hunter2/);
    await t.throwsAsync(real.send('none.test', '/', { ca, servername: 'none.test' } as object));
    t.regex((await next()).Error ?? '', /^the TLS handshake failed/);
  });

  test(`HAProxy ${version} logs each request once and for its owner, across reloads`, async (t) => {
    const { real, port, log, apply, next } = await loggingProxy(t, haproxyBinary(version));
    const route = serviceOf([routeOf('a.test', port)]);
    const off = { settings: HttpIngressSettings.create() };
    await apply({ first: route }, { complete: true, ...off });
    t.regex(await real.command('show info'), /^Nbthread: 1$/m);
    await real.send('a.test', '/off');
    t.is(readFileSync(real.requestsFile, 'latin1'), '');

    await apply({});
    const agent = new Agent({ keepAlive: true });
    t.teardown(() => agent.destroy());
    const socket = await openWebSocket(real, 'a.test');
    await real.send('a.test', '/before', { agent });
    t.like(await next(), { Path: '/before', ServiceID: 'first' });
    await apply({ first: undefined, second: route });
    await real.send('a.test', '/taken-over');
    t.like(await next(), { Path: '/taken-over', ServiceID: 'second' });

    await apply({ login: serviceOf([routeOf('login.test', port, { basicAuth: USERS })]) });
    await real.send('a.test', '/relayed', { agent });
    t.like(await next(), {
      Path: '/relayed',
      ServiceID: 'second',
      Client: '127.0.0.1',
      Scheme: 'http',
    });
    t.true(await echoes(socket));
    socket.close();
    t.like(await next(), { Status: 101, ServiceID: 'first' });
    await log.close();
    t.is((await readAll(log)).length, 4);

    // The numbers of the lines reveal a loss, although they restart in each worker.
    const { size } = statSync(real.requestsFile);
    for (let count = 0; count < 20; count++) await real.send('a.test', '/lost');
    const lines = () =>
      readFileSync(real.requestsFile, 'latin1').slice(size).split('\n').length - 1;
    await until('the lines', async () => lines() === 20);
    const text = readFileSync(real.requestsFile, 'latin1');
    writeFileSync(real.requestsFile, text.slice(0, size).padEnd(text.length, '\n'));
    await real.send('a.test', '/last');
    await apply({});
    t.like(await next(), { Path: '/last' });
    t.like(await next(), { Dropped: 20 });
  });
}
