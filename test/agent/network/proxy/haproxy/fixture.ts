import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import type { ExecutionContext } from 'ava';
import { WebSocket, WebSocketServer } from 'ws';
import { Limiter } from '../../../../../shared/async/limiter.ts';
import { certificatesOf } from '../../../../support/certificates.ts';
import { freePort } from '../../../../support/ports.ts';
import { RealProxy, type Reply } from './real-proxy.ts';

/** The SHA-512 crypt hash of "secret". */
export const SECRET_HASH =
  '$6$salt$egUxKNxDs8kPfh8iPMNcosMhb2eWah6d3R44JDm5Rj/j/XWR5E33QPd0YmHXoDHOIDR6kL5D3JcQcz0O8FHE00';

type Echo = Readonly<{ task: number; url: string; headers: IncomingHttpHeaders; bytes: number }>;

export function echoOf({ status, body }: Reply): Echo {
  if (status !== 200) throw new Error(`status ${status}: ${body}`);
  return JSON.parse(body);
}

/** Dozens of proxies that start together make each other's requests time out. */
const running = new Limiter(6);
const admitted = new WeakSet<ExecutionContext>();

/** Waits until the test can run, and keeps its place until it has ended. */
async function admit(t: ExecutionContext): Promise<void> {
  if (admitted.has(t)) return;
  admitted.add(t);
  const [started, ended] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  t.teardown(() => ended.resolve());
  void running.run(() => {
    started.resolve();
    return ended.promise;
  });
  await started.promise;
}

/** Starts a proxy and the tasks 1 to 4, which echo requests and WebSocket messages. `/hang` never responds. */
export async function fixture(
  t: ExecutionContext,
  binary?: string,
): Promise<{ real: RealProxy; port: number }> {
  await admit(t);
  const real = await RealProxy.create(binary);
  t.teardown(() => real.remove());
  const port = await freePort();
  for (const task of [1, 2, 3, 4]) {
    const server = createServer((request, response) => {
      let bytes = 0;
      request.on('data', (chunk: Buffer) => {
        bytes += chunk.length;
      });
      request.on('end', () => {
        const { url, headers } = request;
        if (url === '/hang') return;
        response.statusCode = { '/fail': 500, '/busy': 503 }[url ?? ''] ?? 200;
        if (url?.endsWith('.css')) response.setHeader('content-type', 'text/css');
        const body = JSON.stringify({ task, url, headers, bytes });
        if (url === '/slow') setTimeout(() => response.end(body), 120);
        else response.end(body);
      });
    });
    server.keepAliveTimeout = 0;
    new WebSocketServer({ server }).on('connection', (socket) => {
      socket.on('message', (message) => socket.send(message)).on('error', () => socket.terminate());
    });
    await once(server.listen(port, `127.0.0.${task}`), 'listening');
    t.teardown(() => server.close().closeAllConnections());
  }
  return { real, port };
}

export function issue(host: string) {
  const { authority, leaf } = certificatesOf(host);
  const certificate = { host, chainPem: leaf.cert + authority.cert, keyPem: leaf.key };
  return { ca: authority.cert, certificate, certificates: new Map([[host, certificate]]) };
}

export async function openWebSocket(real: RealProxy, host: string): Promise<WebSocket> {
  const socket = new WebSocket(`ws://127.0.0.1:${real.httpPort}/`, { headers: { host } });
  await once(socket, 'open');
  return socket.on('error', () => socket.terminate());
}

/** Reports whether the socket still echoes messages. */
export function echoes(socket: WebSocket): Promise<boolean> {
  return new Promise((resolve) => {
    socket.once('message', () => resolve(true)).once('close', () => resolve(false));
    socket.send('ping', (error) => error && resolve(false));
  });
}
