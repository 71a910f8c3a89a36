import type { IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import type { TLSSocket } from 'node:tls';
import { CLAIM_KEY, claimOf } from '../../../../shared/access/claim.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { TaskContainer } from '../../../../shared/gen/shoal/v1/control.ts';
import { sendRequest } from '../../../../shared/io/http-request.ts';
import type { IdentitySource } from '../../../../shared/pki/identity.ts';
import { connectToNode, unreachable } from '../../../../shared/rpc/io/node-connection.ts';
import { type Duplex, HttpError, RAW_STREAM, type Reply } from '../../http/http.ts';
import type { RelayedCall, TaskHosts } from '../relayed-routes.ts';

const PASSED_HEADERS = ['x-docker-container-path-stat'];

/**
 * Sends calls to other hosts over mutual TLS. Each call has its own connection, so a slow client delays only its own
 * stream.
 */
export class RemoteTaskHosts implements TaskHosts {
  readonly #identity: () => IdentitySource | undefined;

  /** `identity` returns this node's identity, or undefined if it is not in a cluster. */
  constructor(identity: () => IdentitySource | undefined) {
    this.#identity = identity;
  }

  async send(location: TaskContainer, call: RelayedCall): Promise<Reply> {
    call.signal.throwIfAborted(); // An aborted signal does not fire its event again.
    const socket = await connectToNode(this.#identity(), location, call.signal);
    const abort = () => socket.destroy();
    call.signal.addEventListener('abort', abort, { once: true });
    socket.once('close', () => call.signal.removeEventListener('abort', abort));
    try {
      return await answerOf(socket, call);
    } catch (error) {
      socket.destroy();
      call.signal.throwIfAborted();
      // An HttpError concerns the client's request, such as a stalled upload, and not the remote node.
      if (error instanceof HttpError) throw error;
      throw unreachable(location, messageOf(error), error);
    }
  }
}

async function answerOf(socket: TLSSocket, call: RelayedCall): Promise<Reply> {
  const { caller, method, target, body, isStream } = call;
  const claim = claimOf(caller)?.[CLAIM_KEY];
  const response = await sendRequest({
    createConnection: () => socket,
    method,
    path: target,
    headers: {
      host: 'shoal',
      ...(claim !== undefined && { authorization: claim }),
      ...(isStream && { connection: 'Upgrade', upgrade: 'tcp' }),
      ...(typeof body === 'string' && {
        'content-type': 'application/json',
        'content-length': Buffer.byteLength(body),
      }),
      ...(typeof body === 'function' && { 'content-type': 'application/x-tar' }),
    },
    body,
    allowUpgrade: true,
  });
  if (response.upgraded === undefined) return replyOf(method, response.body);
  const contentType = response.headers['content-type'] ?? RAW_STREAM;
  return { kind: 'hijack', contentType, run: (duplex) => join(socket, duplex, call) };
}

function replyOf(method: string, response: IncomingMessage): Reply {
  const { statusCode: status = 502, headers: all } = response;
  const headers = Object.fromEntries(
    PASSED_HEADERS.flatMap((name) => {
      const value = all[name];
      return typeof value === 'string' ? [[name, value]] : [];
    }),
  );
  if (method === 'HEAD' || status === 204 || status === 304) {
    response.resume();
    return { kind: 'empty', status, headers };
  }
  const contentType = all['content-type'] ?? 'text/plain';
  return { kind: 'stream', status, contentType, headers, chunks: response };
}

/**
 * Copies data in both directions until the remote host closes the stream. Forwards the client's end of input or
 * disconnection.
 */
async function join(socket: TLSSocket, client: Duplex, call: RelayedCall): Promise<void> {
  const isHalfOpen = call.allowsHalfClose === true && client.endOutput !== undefined;
  if (isHalfOpen) socket.allowHalfOpen = true;
  const typed = pipeline(Readable.from(client.input()), socket, { end: true });
  typed.catch(() => socket.destroy());
  try {
    for await (const data of socket.iterator({ destroyOnReturn: false })) await client.write(data);
    if (!isHalfOpen) return;
    client.endOutput?.();
    // This fails if the remote host has closed both directions.
    await typed.catch(() => undefined);
  } catch (error) {
    if (!call.signal.aborted) throw error; // A client can disconnect at any time.
  } finally {
    socket.destroy();
  }
}
