// Task 1 responds at once. The tasks 2 and 3 are on a host that becomes silent, and respond only when the host returns.
import { once } from 'node:events';
import { Agent, createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { connect, createServer as createHttp2Server } from 'node:http2';
import { text } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { WebSocketServer } from 'ws';
import type { HttpRoute } from '../../../../../shared/gen/shoal/v1/ingress.ts';
import {
  HAPROXY_VERSIONS,
  haproxyBinary,
  type TestedHaproxy,
} from '../../../../support/haproxy.ts';
import { freePort } from '../../../../support/ports.ts';
import { until } from '../../../../support/until.ts';
import { echoes, openWebSocket } from './fixture.ts';
import { RealProxy, type Request } from './real-proxy.ts';
import { routeOf, serviceOf, updateOf } from './updates.ts';

async function start(t: ExecutionContext, version: TestedHaproxy, fields: Partial<HttpRoute> = {}) {
  const real = await RealProxy.create(haproxyBinary(version));
  t.teardown(() => real.remove());
  const port = await freePort();
  const waiting: (() => void)[] = [];
  for (const task of [1, 2, 3]) {
    const handle = (request: IncomingMessage, response: ServerResponse) => {
      request.resume();
      response.setHeader('task', task);
      if (request.url === '/started') response.write('part');
      if (task === 1 || request.url === '/quick') response.end();
      else waiting.push(() => response.end());
    };
    const server = fields.protocol === 'h2c' ? createHttp2Server() : createServer();
    server.on('request', handle);
    if (fields.protocol !== 'h2c') {
      new WebSocketServer({ server: server as ReturnType<typeof createServer> }).on(
        'connection',
        (socket) => socket.on('message', (data) => socket.send(data)).on('error', () => undefined),
      );
    }
    await once(server.listen(port, `127.0.0.${task}`), 'listening');
    t.teardown(() => void server.close());
  }
  let complete = true;
  const setTasks = async (tasks: number[], silent: number[] = []) => {
    const service = serviceOf([routeOf('a.test', port, fields)], tasks);
    const silentAddresses = silent.map((task) => `127.0.0.${task}`);
    await real.proxy.apply(updateOf({ a: { ...service, silentAddresses } }, { complete }));
    complete = false;
  };
  return {
    real,
    setTasks,
    /** Returns the status and the task that has responded. */
    send: async (path: string, request?: Request) => {
      const { status, headers } = await real.send('a.test', path, request);
      return `${status} ${headers.task}`;
    },
    untilWaiting: (count: number) =>
      until(`${count} waiting requests`, async () => waiting.length === count),
    returnHost: () => {
      for (const respond of waiting.splice(0)) respond();
    },
  };
}

for (const version of HAPROXY_VERSIONS) {
  test.serial(`${version}: only the safe requests of a silent host are repeated`, async (t) => {
    const { real, setTasks, send, untilWaiting, returnHost } = await start(t, version);
    await setTasks([2]);
    const socket = await openWebSocket(real, 'a.test');
    const agent = new Agent({ keepAlive: true });
    t.teardown(() => agent.destroy());
    t.is(await send('/quick', { agent }), '200 2');
    const safe = [
      send('/', { agent }),
      send('/', { method: 'HEAD' }),
      send('/', { method: 'OPTIONS' }),
    ];
    const others = [
      send('/', { method: 'POST', body: 'order' }),
      send('/', { method: 'DELETE' }),
      send('/', { headers: { 'content-length': '5' }, body: 'query' }),
      send('/started'),
    ];
    await untilWaiting(safe.length + others.length);
    await setTasks([1], [2]);
    t.deepEqual(await Promise.all(safe), ['200 1', '200 1', '200 1']);
    returnHost();
    t.deepEqual(await Promise.all(others), ['200 2', '200 2', '200 2', '200 2']);
    t.true(await echoes(socket));
    t.deepEqual(real.warnings, []);
  });

  for (const [what, before, after, silent, expected] of [
    ['two tasks on a silent host are repeated', [2, 3], [1], [2, 3], ['200 1', '200 1']],
    ['a task that is only stopping stay', [2, 3], [1], [3], ['200 1', '200 2']],
    ['a silent task that is still a backend stay', [2], [2], [2], ['200 2', '200 2']],
    ['a silent task without a substitute stay', [2], [], [2], ['200 2', '200 2']],
  ] as const) {
    test.serial(`${version}: the requests of ${what}`, async (t) => {
      const { setTasks, send, untilWaiting, returnHost } = await start(t, version);
      await setTasks([...before]);
      const replies = [send('/')];
      await untilWaiting(1);
      replies.push(send('/'));
      await untilWaiting(2);
      await setTasks([...after], [...silent]);
      returnHost();
      t.deepEqual((await Promise.all(replies)).sort(), [...expected]);
    });
  }

  for (const protocol of ['http', 'h2c'] as const) {
    test.serial(
      `${version}: the GET of an HTTP/2 client to an ${protocol} task is repeated, and its POST stays`,
      async (t) => {
        const { real, setTasks, untilWaiting, returnHost } = await start(t, version, { protocol });
        await setTasks([2]);
        const [reader, writer] = [1, 2].map(() => connect(`http://127.0.0.1:${real.httpPort}`));
        t.teardown(() => [reader, writer].map((client) => client?.destroy()));
        const send = async (client: typeof reader, method: string) => {
          const stream = client?.request({ ':authority': 'a.test', ':method': method }).end();
          if (stream === undefined) throw new Error('there is no client');
          const [[headers]] = await Promise.all([once(stream, 'response'), text(stream)]);
          return `${headers[':status']} ${headers.task}`;
        };
        const get = send(reader, 'GET');
        await untilWaiting(1);
        // These two requests can share a connection to an h2c task.
        const shared = send(writer, 'GET');
        await untilWaiting(2);
        const post = send(writer, 'POST');
        await untilWaiting(3);
        await setTasks([1], [2]);
        t.is(await get, '200 1');
        returnHost();
        t.is(await post, '200 2');
        t.regex(await shared, /^200 /);
      },
    );
  }
}
