import type { IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { connect, type TLSSocket } from 'node:tls';
import { CLAIM_KEY, claimOf } from '../../../../shared/access/claim.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { TaskContainer } from '../../../../shared/gen/shoal/v1/control.ts';
import { sendRequest } from '../../../../shared/io/http-request.ts';
import type { IdentitySource } from '../../../../shared/pki/identity.ts';
import { holderOf } from '../../../../shared/pki/roles.ts';
import { parseTarget } from '../../../../shared/rpc/io/cluster-listener.ts';
import { contextOptions } from '../../../../shared/rpc/io/credentials.ts';
import { type Duplex, HttpError, RAW_STREAM, type Reply } from '../../http/http.ts';
import { TASKS_PROTOCOL } from '../protocol.ts';
import type { RelayedCall, TaskHosts } from '../relayed-routes.ts';

/** The timeout is short because latency within a cluster is low. */
const CONNECT_TIMEOUT_MS = 10_000;
/** TCP keepalive detects a host that lost power without closing its connections. */
const KEEP_ALIVE_AFTER_MS = 15_000;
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
    const socket = await this.#connect(location, call.signal);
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

  async #connect(location: TaskContainer, signal: AbortSignal): Promise<TLSSocket> {
    const identity = this.#identity()?.current();
    if (identity === undefined) throw unreachable(location, 'this host is not part of a cluster');
    if (location.address === '') {
      const why =
        'the node is down, or runs Shoal 0.1.0, which might not accept requests from other nodes';
      throw unreachable(location, why);
    }
    const socket = connect({
      ...contextOptions(identity),
      ...parseTarget(location.address),
      ALPNProtocols: [TASKS_PROTOCOL, 'http/1.1'],
      checkServerIdentity: (_name, { subject }) => {
        const holder = holderOf(subject);
        const isRight =
          holder?.nodeId === location.nodeId && holder.clusterId === identity.holder.clusterId;
        return isRight
          ? undefined
          : new Error(`a different node is listening at ${location.address}`);
      },
    });
    const late = setTimeout(
      () => socket.destroy(new Error(`no response within ${CONNECT_TIMEOUT_MS / 1_000} seconds`)),
      CONNECT_TIMEOUT_MS,
    );
    try {
      await waitForConnection(socket, signal);
    } catch (error) {
      socket.destroy();
      signal.throwIfAborted();
      throw unreachable(location, messageOf(error), error);
    } finally {
      clearTimeout(late);
    }
    if (socket.alpnProtocol !== TASKS_PROTOCOL) {
      socket.destroy();
      const why = `node ${location.nodeName} runs Shoal 0.1.0, and access to its containers from other nodes requires 0.2.0: upgrade it, or connect to its daemon directly`;
      throw new ShoalError('unimplemented', why);
    }
    socket.setNoDelay(true);
    socket.setKeepAlive(true, KEEP_ALIVE_AFTER_MS);
    return socket;
  }
}

function unreachable(location: TaskContainer, why: string, cause?: unknown): ShoalError {
  const { nodeName, address } = location;
  const at = address === '' ? '' : ` at ${address}`;
  return new ShoalError('unavailable', `cannot reach node ${nodeName}${at}: ${why}`, { cause });
}

function waitForConnection(socket: TLSSocket, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal.reason);
    signal.addEventListener('abort', abort, { once: true });
    // This listener also absorbs errors after the connection is established. The stream's reader reports those errors.
    socket.on('error', reject);
    socket.once('secureConnect', () => {
      signal.removeEventListener('abort', abort);
      resolve();
    });
  });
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
  return { kind: 'hijack', contentType, run: (duplex) => join(socket, duplex, call.signal) };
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
async function join(socket: TLSSocket, client: Duplex, gone: AbortSignal): Promise<void> {
  const typed = pipeline(Readable.from(client.input()), socket, { end: true });
  typed.catch(() => socket.destroy());
  try {
    for await (const data of socket) await client.write(data);
  } catch (error) {
    if (!gone.aborted) throw error; // A client can disconnect at any time.
  } finally {
    socket.destroy();
  }
}
