import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { Engine } from '../../../cli/engine/io/engine.ts';
import { checked, TIMED_OUT, unchecked } from '../../../shared/checked.ts';

test('tryGet() does not repeat a request, and closes it at the deadline', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-try-get-'));
  const socket = join(directory, 'shoal.sock');
  const hanging = Promise.withResolvers<IncomingMessage>();
  const server = createServer((request, response) => {
    if (request.url?.endsWith('/hangs')) return hanging.resolve(request);
    if (request.url?.endsWith('/down')) response.writeHead(503).end('{"message":"h2 is down"}');
    else response.end('{"Complete":true}');
  }).listen(socket);
  t.teardown(() => {
    server.close().closeAllConnections();
    rmSync(directory, { recursive: true, force: true });
  });
  await once(server, 'listening');
  const engine = new Engine(`unix://${socket}`);
  engine.useRetries(() => Promise.reject(new Error('the request must not be repeated')), true);
  const deadline = new AbortController();
  t.deepEqual(await engine.tryGet('/up', deadline.signal), checked({ Complete: true }));
  t.deepEqual(await engine.tryGet('/down', deadline.signal), unchecked('h2 is down'));
  const result = engine.tryGet('/hangs', deadline.signal);
  const closed = once((await hanging.promise).socket, 'close');
  deadline.abort();
  t.is(await result, TIMED_OUT);
  await closed;
});
