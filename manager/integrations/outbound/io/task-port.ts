import type { Socket } from 'node:net';
import type { Clock } from '../../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { TaskContainer } from '../../../../shared/gen/shoal/v1/control.ts';
import { readLimited, sendRequest, withDeadline } from '../../../../shared/io/http-request.ts';
import type { Dial } from '../../../../shared/net/address.ts';
import type { IdentitySource } from '../../../../shared/pki/identity.ts';
import { connectToNode, unreachable } from '../../../../shared/rpc/io/node-connection.ts';

const OPEN_TIMEOUT_MS = 5_000;
const MAX_ERROR_BYTES = 16 * 1024;

/** A server to connect to. If `openTunnel` is set, it provides the connection, and `host` only identifies the server. */
export type Destination = Dial & Readonly<{ openTunnel?: () => Promise<Socket> }>;

/** Opens a TCP connection to a port in a task's container. Rejects with a ShoalError that names the node. */
export type TaskPortClient = (container: TaskContainer, port: number) => Promise<Socket>;

/** Returns a client for the port forwarding that nodes offer to managers. */
export function taskPortClient(identity: IdentitySource, clock: Clock): TaskPortClient {
  return async (container, port) => {
    try {
      return await withDeadline(clock, OPEN_TIMEOUT_MS, async (signal) =>
        forward(await connectToNode(identity, container, signal), container, port, signal),
      );
    } catch (error) {
      throw error instanceof ShoalError ? error : unreachable(container, messageOf(error), error);
    }
  };
}

async function forward(
  socket: Socket,
  { containerId, nodeName }: TaskContainer,
  port: number,
  signal: AbortSignal,
): Promise<Socket> {
  try {
    const { upgraded, body } = await sendRequest({
      createConnection: () => socket,
      path: `/containers/${encodeURIComponent(containerId)}/ports/${port}`,
      headers: { host: 'shoal', connection: 'Upgrade', upgrade: 'tcp' },
      allowUpgrade: true,
      signal,
    });
    if (upgraded !== undefined) return upgraded;
    const { message } = JSON.parse(String(await readLimited(body, MAX_ERROR_BYTES)));
    throw new ShoalError('unavailable', `node ${nodeName}: ${message}`);
  } catch (error) {
    socket.destroy();
    throw error;
  }
}
