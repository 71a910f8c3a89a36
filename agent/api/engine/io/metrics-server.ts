import { SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import type { TcpAddress } from '../../../settings/tcp-host.ts';
import type { Dispatch } from '../dispatch.ts';

// An ESM import of node:http would cost 1 MiB of memory. See `server.ts`.
const { createServer } = process.getBuiltinModule('node:http');

const MAX_CONNECTIONS = 64;
const RESPONSE_TIMEOUT_MS = 30_000;

/**
 * Serves the monitoring routes over plain HTTP. `dispatch` must contain no other routes. Resolves with a function that
 * stops the server. Throws ShoalError `failed-precondition` if it cannot listen on the address.
 */
export async function serveMetrics(
  dispatch: Dispatch,
  { address, port }: TcpAddress,
  log: Log,
): Promise<() => Promise<void>> {
  const server = createServer({ requestTimeout: RESPONSE_TIMEOUT_MS }, (request, response) => {
    const gone = new AbortController();
    response.once('close', () => gone.abort(new Error('the client disconnected')));
    dispatch({
      // These routes need no authentication, because the administrator explicitly exposed them on this address.
      caller: SOCKET_CALLER,
      method: request.method ?? 'GET',
      target: request.url ?? '/',
      headers: { accept: request.headers.accept },
      body: () => request,
      signal: AbortSignal.any([gone.signal, AbortSignal.timeout(RESPONSE_TIMEOUT_MS)]),
      hold: () => undefined,
    })
      .then(({ reply }) => {
        const isText = reply.kind === 'text';
        const body = isText ? reply.body : reply.kind === 'json' ? JSON.stringify(reply.body) : '';
        const type = isText ? reply.contentType : 'application/json';
        const status = 'status' in reply ? reply.status : 500;
        response.writeHead(status, { 'Content-Type': type }).end(body);
      })
      .catch((error: unknown) => {
        log.warn('metrics request failed', { error: messageOf(error) });
        response.destroy();
      });
  });
  server.maxConnections = MAX_CONNECTIONS;
  await new Promise<void>((resolve, reject) => {
    server.once('error', (cause) => {
      const message = `cannot serve metrics on ${address}, port ${port}: ${cause.message}`;
      reject(new ShoalError('failed-precondition', message, { cause }));
    });
    server.listen(port, address, resolve);
  });
  return async () => {
    const closed = new Promise<void>((resolve) => void server.close(() => resolve()));
    server.closeAllConnections();
    await closed;
  };
}
