import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import test from 'ava';
import { CLI } from '../support/cli.ts';

test('cp exits when the destination rejects its files, however many remain', async (t) => {
  const task = {
    ...{ ID: 't', Slot: 1, NodeID: 'n' },
    Status: { State: 'running', Timestamp: '', ContainerStatus: { ContainerID: 'c' } },
  };
  const server = createServer((request, response) => {
    if (request.method === 'PUT') {
      request.resume();
      response.writeHead(409).end(JSON.stringify({ message: 'read-only' }));
    } else response.end(JSON.stringify(request.url?.includes('/tasks') ? [task] : []));
  });
  server.keepAliveTimeout = 0; // Keep the connection open until the client closes it.
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close());
  const { port } = server.address() as AddressInfo;
  const address = `tcp://127.0.0.1:${port}`;
  const child = spawn(process.execPath, [CLI, '-H', address, 'cp', '-', 'web:/x']);
  t.teardown(() => child.kill('SIGKILL'));
  let said = '';
  child.stderr.on('data', (data) => {
    said += data;
  });
  child.stdin.on('error', () => undefined);
  child.stdin.write(Buffer.alloc(100_000)); // Never close stdin.
  t.deepEqual([...(await once(child, 'close')), said], [1, null, 'shoal: read-only\n']);
});
