import { createServer, type Socket } from 'node:net';
import { pipeline } from 'node:stream/promises';
import { type Engine, EngineError, type HijackedConnection } from '../../engine/io/engine.ts';
import { warn } from '../../output/io/output.ts';
import type { Target } from '../task-reference.ts';

/** HTTP status codes for a container that was removed or has stopped. */
const CONTAINER_GONE_STATUSES = [404, 409];

type ForwardOptions = Readonly<{
  address: string;
  local: number;
  remote: number;
  /** Returns the current container of the task. */
  find: () => Promise<Target>;
}>;

/** Listens on a local port until the process exits. Forwards each connection to the task, or to its replacement. */
export async function forwardPort(
  engine: Engine,
  { address, local, remote, find }: ForwardOptions,
): Promise<{ at: string; to: string }> {
  let target = await find();
  const link = ({ id }: Target) => engine.join('GET', `/containers/${id}/ports/${remote}`);
  const reconnect = async (error: unknown): Promise<HijackedConnection> => {
    if (!(error instanceof EngineError) || !CONTAINER_GONE_STATUSES.includes(error.status))
      throw error;
    const next = await find();
    if (next.id === target.id) throw error;
    target = next;
    return link(next);
  };
  const serve = async (client: Socket) => {
    const { socket } = await link(target).catch(reconnect);
    socket.allowHalfOpen = true;
    // Either side can disconnect at any time, which must not affect other connections.
    await Promise.allSettled([pipeline(client, socket), pipeline(socket, client)]);
  };
  const server = createServer({ allowHalfOpen: true }, (client) => {
    client.on('error', () => undefined);
    serve(client).catch((error: unknown) => {
      warn(error instanceof Error ? error.message : String(error));
      client.destroy();
    });
  });
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    server.listen(local, address, resolve);
  });
  const bound = server.address();
  const port = typeof bound === 'object' && bound !== null ? bound.port : local;
  const host = address.includes(':') ? `[${address}]` : address;
  return { at: `${host}:${port}`, to: target.name };
}
