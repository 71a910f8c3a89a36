import { connect, type TLSSocket } from 'node:tls';
import { messageOf, ShoalError } from '../../errors.ts';
import type { TaskContainer } from '../../gen/shoal/v1/control.ts';
import type { IdentitySource } from '../../pki/identity.ts';
import { holderOf } from '../../pki/roles.ts';
import { TASKS_PROTOCOL } from '../tasks-protocol.ts';
import { parseTarget } from './cluster-listener.ts';
import { clientContext } from './credentials.ts';

/** The timeout is short because latency within a cluster is low. */
const CONNECT_TIMEOUT_MS = 10_000;
/** TCP keepalive detects a host that lost power without closing its connections. */
const KEEP_ALIVE_AFTER_MS = 15_000;

/**
 * Opens a mutual TLS connection to the server that a node runs for managers. Throws ShoalError `unavailable`, or
 * `unimplemented` if the node has no such server.
 */
export async function connectToNode(
  source: IdentitySource | undefined,
  location: TaskContainer,
  signal: AbortSignal,
  protocol = TASKS_PROTOCOL,
): Promise<TLSSocket> {
  const identity = source?.current();
  if (identity === undefined) throw unreachable(location, 'this host is not part of a cluster');
  if (location.address === '') throw unreachable(location, 'the node is down');
  const socket = connect({
    secureContext: clientContext(identity),
    ...parseTarget(location.address),
    ALPNProtocols: [protocol, 'http/1.1'],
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
  if (socket.alpnProtocol !== protocol) {
    socket.destroy();
    throw new ShoalError(
      'unimplemented',
      `node ${location.nodeName} does not serve the protocol ${protocol}`,
    );
  }
  socket.setNoDelay(true);
  socket.setKeepAlive(true, KEEP_ALIVE_AFTER_MS);
  return socket;
}

export function unreachable(location: TaskContainer, why: string, cause?: unknown): ShoalError {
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
