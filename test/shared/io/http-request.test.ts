import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { PassThrough } from 'node:stream';
import test, { type ExecutionContext } from 'ava';
import {
  createAgent,
  fetchText,
  HttpLimitError,
  sendRequest,
  withDeadline,
} from '../../../shared/io/http-request.ts';
import { systemClock } from '../../../shared/io/system.ts';

const LONG_MS = 60_000;

async function serve(t: ExecutionContext, handler: RequestListener) {
  const server = createServer(handler).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close().closeAllConnections());
  const { port } = server.address() as AddressInfo;
  return { server, route: { host: '127.0.0.1', port, agent: false as const } };
}

const silent: RequestListener = () => undefined;
const unfinished: RequestListener = (_, response) => response.write('start');

for (const [kind, body] of [
  ['a string', 'hello'],
  ['bytes', Buffer.from('hello')],
  ['a stream', new PassThrough().end('hello')],
  ['a function', () => new PassThrough().end('hello')],
] as const) {
  test(`fetchText() sends ${kind} as the body`, async (t) => {
    const { route } = await serve(t, (request, response) => request.pipe(response));
    t.deepEqual(await fetchText({ ...route, method: 'POST', body }, 5), {
      status: 200,
      text: 'hello',
    });
  });
}

test('fetchText() returns a redirect without following it', async (t) => {
  const { route } = await serve(t, (_, response) =>
    response.writeHead(302, { location: '/other' }).end(),
  );
  t.is((await fetchText(route, 0)).status, 302);
});

test('fetchText() closes the connection of a response that is too large', async (t) => {
  const closed = Promise.withResolvers<void>();
  const { route } = await serve(t, (_, response) =>
    response.on('close', closed.resolve).write('123456'),
  );
  const error = await t.throwsAsync(fetchText(route, 5), { instanceOf: HttpLimitError });
  t.like(error, { limit: 'size', message: 'the response is larger than 5 bytes' });
  await closed.promise;
});

for (const [phase, handler, request, message] of [
  [
    'the response headers',
    silent,
    { timeouts: { responseMs: 20, idleMs: LONG_MS } },
    'no response within 0.02 s',
  ],
  [
    'the response to an upload',
    silent,
    {
      method: 'PUT',
      body: () => new PassThrough().end('x'),
      timeouts: { responseMs: 20, idleMs: LONG_MS },
    },
    'no response within 0.02 s',
  ],
  [
    'the request body',
    silent,
    { method: 'PUT', body: () => new PassThrough(), timeouts: { responseMs: LONG_MS, idleMs: 20 } },
    'no data was sent for 0.02 s',
  ],
  [
    'the response body',
    unfinished,
    { timeouts: { responseMs: LONG_MS, idleMs: 20 } },
    'no data was received for 0.02 s',
  ],
] as const) {
  test(`fetchText() times out while waiting for ${phase}`, async (t) => {
    const { route } = await serve(t, handler);
    const error = await t.throwsAsync(fetchText({ ...route, ...request }, 100), {
      instanceOf: HttpLimitError,
    });
    t.like(error, { limit: 'time', message });
  });
}

for (const [phase, handler] of [
  ['before the response', silent],
  ['during the response body', unfinished],
] as const) {
  test(`withDeadline() cancels a request ${phase}`, async (t) => {
    const { route } = await serve(t, handler);
    await t.throwsAsync(
      withDeadline(systemClock, 100, (signal) => fetchText({ ...route, signal }, 100)),
      {
        instanceOf: HttpLimitError,
        message: 'no response within 0.1 s',
      },
    );
  });
}

test('sendRequest() rejects with the reason of its signal', async (t) => {
  const reason = new Error('cancelled');
  const controller = new AbortController();
  const { route } = await serve(t, () => controller.abort(reason));
  const request = { ...route, signal: controller.signal };
  await t.throwsAsync(sendRequest(request), { is: reason });
  await t.throwsAsync(sendRequest(request), { is: reason }, 'the signal is already aborted');
});

test('sendRequest() rejects with the error of the request body', async (t) => {
  const { route } = await serve(t, silent);
  const error = new Error('cannot read');
  async function* body() {
    yield Buffer.from('start');
    throw error;
  }
  await t.throwsAsync(sendRequest({ ...route, method: 'PUT', body }), { is: error });
});

test('sendRequest() leaves a stream open when the request fails', async (t) => {
  const { route } = await serve(t, (request) => request.socket.destroy());
  const body = new PassThrough();
  body.write('start');
  await t.throwsAsync(sendRequest({ ...route, method: 'PUT', body }));
  t.false(body.destroyed);
});

test('sendRequest() returns an upgraded connection with the bytes that followed the headers', async (t) => {
  const { server, route } = await serve(t, silent);
  server.on('upgrade', (_, socket) =>
    socket.end('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\nfirst'),
  );
  const headers = { connection: 'Upgrade', upgrade: 'tcp' };
  const { upgraded } = await sendRequest({ ...route, headers, allowUpgrade: true });
  t.is((await upgraded?.toArray())?.join(''), 'first');
});

for (const retryStaleConnection of [true, false]) {
  test(`a reset of a reused connection is ${retryStaleConnection ? 'retried on request' : 'an error by default'}`, async (t) => {
    let requests = 0;
    const { route } = await serve(t, (request, response) => {
      requests += 1;
      if (requests === 2) request.socket.destroy();
      else response.end('ok');
    });
    const agent = createAgent(false, { keepAlive: true, maxSockets: 1 });
    t.teardown(() => agent.destroy());
    const request = { ...route, agent, retryStaleConnection };
    await fetchText(request, 2);
    const outcome = await fetchText(request, 2).then(
      ({ text }) => text,
      ({ code }) => code,
    );
    t.is(outcome, retryStaleConnection ? 'ok' : 'ECONNRESET');
  });
}
