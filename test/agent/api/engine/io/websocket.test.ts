// Tests the engine's server with Node's built-in WebSocket client. The client does not support Unix sockets, so it
// connects through a TCP proxy.
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { type AddressInfo, connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { WebSocket as RawClient } from 'ws';
import { EngineServer } from '../../../../../agent/api/engine/io/server.ts';
import { silentLog } from '../../../../../shared/log.ts';

/** Starts a server that sends a greeting, echoes all input and closes after "bye". */
async function echo(t: ExecutionContext): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'shoal-ws-'));
  const socketPath = join(folder, 'shoal.sock');
  const server = new EngineServer(
    async () => ({
      reply: {
        kind: 'hijack',
        contentType: 'x',
        run: async (duplex) => {
          await duplex.write(Buffer.from('hello'));
          for await (const data of duplex.input()) {
            await duplex.write(data);
            if (Buffer.from(data).toString() === 'bye') return;
          }
        },
      },
    }),
    { socketPath, log: silentLog },
  );
  await server.listen();
  const port = createServer((socket) => {
    const inner = connect(socketPath);
    socket.pipe(inner).pipe(socket);
    for (const each of [socket, inner]) each.on('error', () => undefined);
  });
  await new Promise<void>((resolve) => port.listen(0, '127.0.0.1', resolve));
  t.teardown(async () => {
    port.close();
    await server.close();
    await rm(folder, { recursive: true });
  });
  return `ws://127.0.0.1:${(port.address() as AddressInfo).port}/`;
}

test('a WebSocket client sends and receives bytes and sees the close', async (t) => {
  const client = new WebSocket(await echo(t));
  client.binaryType = 'arraybuffer';
  const long = 'x'.repeat(200_000);
  let text = '';
  client.addEventListener('message', ({ data }) => {
    text += Buffer.from(data as ArrayBuffer).toString();
    if (text === 'hello') client.send(long);
    if (text === `hello${long}`) client.send('bye');
  });
  const code = await new Promise((resolve) =>
    client.addEventListener('close', ({ code }) => resolve(code)),
  );
  t.is(code, 1_000);
  t.is(text, `hello${long}bye`);
});

test('fragments and text that is not UTF-8 are input, and a ping gets a pong', async (t) => {
  const client = new RawClient(await echo(t));
  const received: Buffer[] = [];
  client.on('message', (data: Buffer) => received.push(data));
  await once(client, 'open');
  client.send(Buffer.of(0xff), { binary: false, fin: false });
  client.ping('p');
  t.is(String((await once(client, 'pong'))[0]), 'p');
  client.send(Buffer.of(0xfe), { binary: false });
  while (received.length < 2) await once(client, 'message');
  client.close(1_000);
  t.is((await once(client, 'close'))[0], 1_000);
  t.is(Buffer.concat(received).toString('latin1'), 'hello\xff\xfe');
});

test('an unmasked frame or an oversized message closes the WebSocket', async (t) => {
  const url = await echo(t);
  for (const [data, options, status] of [
    [Buffer.from('a'), { mask: false }, 1_002],
    [Buffer.alloc((4 << 20) + 1), {}, 1_009],
  ] as const) {
    const client = new RawClient(url).on('error', () => undefined);
    await once(client, 'open');
    client.send(data, options);
    t.is(await new Promise((resolve) => client.once('close', resolve)), status);
  }
});

test('an invalid handshake is rejected', async (t) => {
  const socket = connect(Number(new URL(await echo(t)).port), '127.0.0.1');
  socket.write(
    'GET / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Key: x\r\n\r\n',
  );
  t.regex(Buffer.concat(await socket.toArray()).toString(), /^HTTP\/1.1 400 .*Sec-WebSocket-Key/s);
});
