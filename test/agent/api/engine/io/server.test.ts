import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { request } from 'node:http';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import type { Dispatch, RawRequest } from '../../../../../agent/api/engine/dispatch.ts';
import {
  EngineServer,
  type EngineServerOptions,
} from '../../../../../agent/api/engine/io/server.ts';
import type { Reply } from '../../../../../agent/api/http/http.ts';
import { aborted } from '../../../../../shared/async/abort.ts';
import { silentLog } from '../../../../../shared/log.ts';
import { rawExchange } from '../../../../support/engine-http.ts';
import { ManualClock } from '../../../../support/manual-clock.ts';
import { until } from '../../../../support/until.ts';

/** Starts a server that records the order in which requests start. */
async function serve(
  t: ExecutionContext,
  answer: (request: RawRequest) => Promise<string> | string | Reply,
  bounds: Partial<EngineServerOptions> = {},
) {
  const folder = await mkdtemp(join(tmpdir(), 'shoal-server-'));
  const socketPath = join(folder, 'shoal.sock');
  const began: string[] = [];
  const dispatch: Dispatch = async (raw) => {
    began.push(`${raw.method} ${raw.target}`);
    const body = await answer(raw);
    if (typeof body !== 'string') return { reply: body };
    return { reply: { kind: 'text', status: 200, contentType: 'text/plain', body } };
  };
  const server = new EngineServer(dispatch, { socketPath, log: silentLog, ...bounds });
  await server.listen();
  t.teardown(async () => {
    await server.close();
    await rm(folder, { recursive: true });
  });
  return { socketPath, began };
}

function get(socketPath: string, path: string): Promise<{ status: number; body: string }> {
  return new Promise((resolve, reject) => {
    const asked = request({ socketPath, path, agent: false }, async (response) => {
      let body = '';
      for await (const chunk of response) body += chunk;
      resolve({ status: response.statusCode ?? 0, body });
    });
    asked.once('error', reject);
    asked.end();
  });
}

async function connected(socketPath: string): Promise<Socket> {
  const socket = connect(socketPath);
  await new Promise((resolve) => socket.once('connect', resolve));
  return socket;
}

/** Reads `count` responses and returns their bodies, which are marked with angle brackets. */
async function answers(socket: Socket, count: number): Promise<string[]> {
  let text = '';
  for await (const chunk of socket) {
    text += chunk;
    const found = [...text.matchAll(/<([^>]*)>/g)].map(([, body = '']) => body);
    if (found.length >= count) return found;
  }
  return [text];
}

const head = (method: string, path: string, more = '') =>
  `${method} ${path} HTTP/1.1\r\nHost: d\r\n${more}\r\n`;

test('pipelined requests on one connection run sequentially', async (t) => {
  let running = 0;
  let most = 0;
  const { socketPath } = await serve(t, async ({ target, body }) => {
    running += 1;
    most = Math.max(most, running);
    let text = '';
    for await (const chunk of body()) text += Buffer.from(chunk).toString();
    await new Promise((resolve) => setTimeout(resolve, 2));
    running -= 1;
    return `<${target} ${text}>`;
  });
  const socket = await connected(socketPath);
  const sent = Array.from({ length: 20 }, (_, i) =>
    i % 2 === 0
      ? head('GET', `/${i}`)
      : `${head('POST', `/${i}`, 'Content-Length: 9\r\n')}a\r\n\r\nbody`,
  );
  socket.write(sent.join(''));
  const expected = sent.map((_, i) => `/${i} ${i % 2 === 0 ? '' : 'a\r\n\r\nbody'}`);
  const bodies = await answers(socket, sent.length);
  t.deepEqual(bodies, expected);
  t.is(most, 1);
});

test('a client that does not read responses stalls only its own requests', async (t) => {
  const { socketPath, began } = await serve(t, ({ target }) =>
    target === '/large' ? 'x'.repeat(4 << 20) : 'small',
  );
  const socket = await connected(socketPath);
  socket.pause();
  socket.write(head('GET', '/large').repeat(1_000));
  for (let i = 0; i < 20; i++) t.is((await get(socketPath, '/_ping')).body, 'small');
  t.is(began.filter((what) => what === 'GET /large').length, 1);
  socket.destroy();
});

test('requests beyond the connection limit are rejected, except /_ping', async (t) => {
  const { socketPath } = await serve(
    t,
    ({ signal, target }) => {
      if (target !== '/hang') return 'fine';
      return new Promise((resolve) => signal.addEventListener('abort', () => resolve('')));
    },
    { maxConnections: 2 },
  );
  const sockets = [await connected(socketPath), await connected(socketPath)];
  for (const socket of sockets) socket.write(head('GET', '/hang'));
  const refused = await get(socketPath, '/v1.41/info');
  t.is(refused.status, 503);
  t.regex(refused.body, /too many API connections \(the limit is 2\): close unused connections/);
  t.deepEqual(await get(socketPath, '/_ping'), { status: 200, body: 'fine' });
  for (const socket of sockets) socket.destroy();
  // The connection slots are freed once the daemon notices the disconnects.
  await t.notThrowsAsync(
    until(
      'a free connection slot',
      async () => (await get(socketPath, '/v1.41/info')).status === 200,
    ),
  );
});

test('unread responses are buffered up to a limit, then the oldest connection is closed', async (t) => {
  const { socketPath } = await serve(t, () => 'x'.repeat(1 << 20), { mostHeldBytes: 5 << 19 });
  const stalled: Socket[] = [];
  const closed: number[] = [];
  for (let i = 0; i < 3; i++) {
    const socket = await connected(socketPath);
    socket.on('error', () => undefined);
    socket.write(head('GET', '/large'));
    await new Promise((resolve) => socket.once('readable', resolve));
    socket.once('close', () => closed.push(i));
    stalled.push(socket);
  }
  // A client notices the closed connection only when it resumes reading.
  await new Promise((resolve) => stalled[0]?.once('close', resolve).resume());
  t.deepEqual(closed, [0]);
  for (const socket of stalled) socket.destroy();
});

test('a client disconnect aborts its request', async (t) => {
  const asked = Promise.withResolvers<AbortSignal>();
  const gone = Promise.withResolvers<void>();
  const { socketPath } = await serve(t, async ({ signal }) => {
    signal.addEventListener('abort', () => gone.resolve());
    asked.resolve(signal);
    await gone.promise;
    return '';
  });
  const socket = await connected(socketPath);
  socket.write(head('GET', '/hang'));
  const signal = await asked.promise;
  t.false(signal.aborted);
  socket.end();
  await gone.promise;
  t.true(signal.aborted);
});

test('a request whose body never ends times out', async (t) => {
  const clock = new ManualClock();
  const reading = Promise.withResolvers<void>();
  const ended = Promise.withResolvers<string>();
  const read = async ({ body }: RawRequest) => {
    try {
      for await (const _ of body()) reading.resolve();
    } catch (error) {
      ended.resolve(String(error));
    }
    return 'given up';
  };
  const { socketPath } = await serve(t, read, { clock });
  const socket = await connected(socketPath);
  t.teardown(() => socket.destroy());
  const head = 'POST /containers/create HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n';
  socket.write(`${head}Content-Length: 100\r\n\r\n{`);
  await reading.promise;
  await clock.advance(61_000);
  t.regex(await ended.promise, /the request body stalled: received only 1 bytes in 60000 ms/);
});

test('an unread request body does not leak into the hijacked stream', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'shoal-server-'));
  const socketPath = join(folder, 'shoal.sock');
  const echo: Dispatch = async () => ({
    reply: {
      kind: 'hijack',
      contentType: 'x',
      run: async ({ input, write }) => {
        for await (const chunk of input()) await write(chunk);
      },
    },
  });
  const server = new EngineServer(echo, { socketPath, log: silentLog });
  await server.listen();
  t.teardown(async () => {
    await server.close();
    await rm(folder, { recursive: true });
  });
  const fields = 'Connection: Upgrade\r\nUpgrade: tcp\r\nContent-Length: 15\r\n';
  const text = `${head('POST', '/attach', fields)}{"stream":true}typed`;
  const answer = await rawExchange(socketPath, text, { endAfter: true });
  t.is(answer.split('\r\n\r\n')[1], 'typed');
});

/** Reads only the first chunk of the body, like a route that finds a damaged archive. */
async function stopEarly({ body }: RawRequest): Promise<string> {
  for await (const _ of body()) break;
  return '<refused>';
}

test('a client can finish sending a body that the route stopped reading', async (t) => {
  const { socketPath } = await serve(t, stopEarly);
  const socket = await connected(socketPath);
  const body = Buffer.alloc(8 << 20);
  socket.write(head('POST', '/load', `Content-Length: ${body.length}\r\n`));
  await new Promise((resolve) => socket.write(body, resolve));
  socket.write(head('GET', '/next'));
  t.deepEqual(await answers(socket, 2), ['refused', 'refused']);
});

test('a client that never finishes a body that the route stopped reading is disconnected', async (t) => {
  const clock = new ManualClock();
  const { socketPath } = await serve(t, stopEarly, { clock });
  const socket = await connected(socketPath);
  socket.write(`${head('POST', '/load', 'Content-Length: 1000\r\n')}part`);
  await once(socket, 'data');
  t.is((await get(socketPath, '/other')).status, 200);
  const closed = once(socket, 'close');
  await clock.advance(10_000);
  await closed;
  t.is((await get(socketPath, '/other')).status, 200);
});

test('a client with "Connection: close" can also finish sending before it reads the response', async (t) => {
  const { socketPath } = await serve(t, stopEarly);
  const socket = await connected(socketPath);
  const body = Buffer.alloc(8 << 20);
  socket.write(head('POST', '/load', `Connection: close\r\nContent-Length: ${body.length}\r\n`));
  t.falsy(await new Promise((resolve) => socket.write(body, resolve)));
  t.deepEqual(await answers(socket, 1), ['refused']);
});

test('a silent hijacked connection survives a half-close, and ends after its client exits', async (t) => {
  const clock = new ManualClock();
  const session = Promise.withResolvers<{
    signal: AbortSignal;
    write(data: Buffer): Promise<void>;
  }>();
  const hijack = ({ signal }: RawRequest): Reply => ({
    kind: 'hijack',
    contentType: 'application/vnd.docker.raw-stream',
    async run({ input, write }) {
      await Array.fromAsync(input());
      session.resolve({ signal, write });
      await aborted(signal);
    },
  });
  const client = await connected((await serve(t, hijack, { clock })).socketPath);
  client.write(head('POST', '/attach', 'Connection: Upgrade\r\nUpgrade: tcp\r\n'));
  await once(client, 'data');
  client.end();
  const { signal, write } = await session.promise;
  await clock.advance(90_000);
  const [[output]] = await Promise.all([once(client, 'data'), write(Buffer.from('output'))]);
  t.is(String(output), 'output');

  await once(client.destroy(), 'close');
  t.false(signal.aborted);
  await clock.advance(30_000);
  await until('the end of the request', async () => signal.aborted);
});
