// Runs the request with the real sh, against a server on a Unix socket.
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { createServer, type RequestListener } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import {
  type ApiRequest,
  apiRequest,
  parseApiResponse,
} from '../../../shared/maintenance/api-request.ts';

for (const client of ['perl', 'curl']) {
  /** Returns a function that sends a request on a host that has only sh and `client`. */
  async function serve(t: ExecutionContext, listener: RequestListener) {
    const directory = mkdtempSync(join(tmpdir(), 'shoal-request-'));
    const socket = join(directory, "it's.sock");
    const server = createServer(listener).listen(socket);
    t.teardown(() => {
      server.close().closeAllConnections();
      rmSync(directory, { recursive: true });
    });
    await once(server, 'listening');
    for (const name of ['sh', client]) symlinkSync(`/bin/${name}`, join(directory, name));
    return async (request: Partial<ApiRequest>, input?: string) => {
      const script = apiRequest({ socket, path: '/', timeoutSeconds: 0, ...request });
      const env = { PATH: directory, LANG: 'xx_XX.UTF-8' };
      const running = promisify(execFile)('sh', ['-ec', script], { env, encoding: 'latin1' });
      running.child.stdin?.end(input);
      const { stdout, stderr } = await running;
      t.is(stderr, '');
      return parseApiResponse(stdout);
    };
  }

  test(`with ${client}, a request sends its body and returns the status`, async (t) => {
    const send = await serve(t, async (request, response) => {
      const { method, url, headers } = request;
      const received = `${method} ${url} ${headers['content-type']} ${await text(request)}`;
      response.writeHead(409).end(received);
    });
    const response = await send({ method: 'POST', path: '/a?b=1&c=$d' }, '{"é":\n1}');
    const body = Buffer.from('POST /a?b=1&c=$d application/json {"é":\n1}').toString('latin1');
    t.deepEqual(response, { status: 409, body });
  });

  test(`with ${client}, a response is returned unchanged`, async (t) => {
    const data = randomBytes(300_000);
    const send = await serve(t, ({ url }, response) => {
      if (url === '/empty') return void response.writeHead(204).end();
      if (url === '/chunked') response.write(data.subarray(0, 7));
      response.end(data.subarray(url === '/chunked' ? 7 : 0));
    });
    for (const path of ['/chunked', '/sized'])
      t.true((await send({ path }))?.body === data.toString('latin1'), path);
    t.deepEqual(await send({ path: '/empty' }), { status: 204, body: '' });
  });

  test(`with ${client}, a request fails without a complete response`, async (t) => {
    const send = await serve(t, ({ url, socket }, response) => {
      if (url === '/silent') return;
      if (url === '/nothing') return void socket.end();
      if (url === '/sized') response.setHeader('Content-Length', 100);
      response.write('{}', () => socket.end());
    });
    const requests = [
      ...['/nothing', '/sized', '/chunked'].map((path) => ({ path })),
      { path: '/silent', timeoutSeconds: 1 },
      { socket: '/nonexistent/api.sock' },
    ];
    for (const request of requests) await t.throwsAsync(send(request));
  });
}
