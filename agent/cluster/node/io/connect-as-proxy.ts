import { Socket } from 'node:net';
import { openSockets } from '../../../network/kernel/io/namespace-sockets.ts';
import { NETNS_DIR, PROXY_TASK_ID, taskNamespace } from '../../../network/model/names.ts';
import type { Backend } from '../serving.ts';

/** Opens a TCP connection from the HTTP proxy's network namespace, and closes it without a request. Rejects if that fails. */
export async function connectAsProxy(backend: Backend, timeoutMs: number): Promise<void> {
  const netnsPath = `${NETNS_DIR}/${taskNamespace(PROXY_TASK_ID)}`;
  const [fd] = openSockets(netnsPath, ['tcp-client'], backend);
  const signal = AbortSignal.timeout(timeoutMs);
  const socket = new Socket({ fd, readable: true, writable: true, signal });
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  socket.on('error', reject);
  // The empty write completes when the connection is established.
  socket.write(new Uint8Array(0), (error) => (error ? reject(error) : resolve()));
  await promise.finally(() => socket.destroy());
}
