// Tests the engine's server with Node's built-in WebSocket client. The client does not support Unix sockets, so it
// connects through a TCP proxy.
import { mkdtemp, rm } from 'node:fs/promises';
import { type AddressInfo, connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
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
