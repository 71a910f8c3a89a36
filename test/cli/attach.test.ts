import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import test from 'ava';
import { CLI } from '../support/cli.ts';

test('Ctrl-C detaches from a task without an error, and the task keeps running', async (t) => {
  const container = {
    Config: { Tty: false, OpenStdin: false },
    State: { Running: true, ExitCode: 0 },
  };
  const task = {
    ...{ ID: 't', Slot: 1, NodeID: 'n' },
    Status: { State: 'running', Timestamp: '', ContainerStatus: { ContainerID: 'c' } },
  };
  const server = createServer(({ url = '' }, response) => {
    const answer = url.includes('/tasks') ? [task] : url.includes('/nodes') ? [] : container;
    response.end(JSON.stringify(answer));
  });
  server.on('upgrade', (_request, socket) => {
    socket.on('error', () => undefined);
    socket.write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\nhello');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close());
  const { port } = server.address() as AddressInfo;
  const child = spawn(process.execPath, [CLI, '-H', `tcp://127.0.0.1:${port}`, 'attach', 'web']);
  let said = '';
  child.stdout.once('data', () => child.kill('SIGINT'));
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (data) => {
      said += data;
    });
  }
  t.deepEqual([...(await once(child, 'close')), said], [0, null, 'hello']);
});
