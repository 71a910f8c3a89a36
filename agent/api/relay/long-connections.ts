import { type Clock, sleep } from '../../../shared/clock.ts';
import {
  LONG_CONNECTION_MS,
  LONG_CONNECTIONS_PATH,
  type LongConnections,
} from '../../../shared/model/container/long-connections.ts';
import type { Runtime } from '../../containers/runtime/types.ts';
import { addressPattern, ESTABLISHED, LISTEN, LOOPBACK_ADDRESS } from '../../host/socket-table.ts';
import { type Call, HttpError, json } from '../http/http.ts';
import type { Route } from '../http/router.ts';

const SAMPLES = 4;

type Deps = Readonly<{
  runtime: Pick<Runtime, 'get'>;
  clock: Clock;
  /** Returns the source address of the HTTP proxies' connections. */
  proxyAddress: () => string;
  /** Returns the TCP socket tables of a process's network namespace. Throws if they are unreadable or too large. */
  readSockets: (pid: number) => Promise<string>;
}>;

/** Returns the route with which the leader checks a task's connections before it moves the task. */
export function longConnectionRoutes(deps: Deps): Route[] {
  const watch = async ({ query, signal }: Call) => {
    const id = query.get('container') ?? '';
    const { state, config } = (await deps.runtime.get(id)) ?? {};
    if (state?.status !== 'running' || config?.standalone !== undefined)
      throw new HttpError(409, `container ${id} is not a running task`);
    return json(await longConnections(deps, state.pid, signal));
  };
  return [[`GET ${LONG_CONNECTIONS_PATH}`, watch]];
}

/** Watches the connections that are open now, until all have closed or the remaining ones count as long. */
export async function longConnections(
  { clock, proxyAddress, readSockets }: Omit<Deps, 'runtime'>,
  pid: number,
  signal: AbortSignal,
): Promise<LongConnections> {
  let open = inboundConnections(await readSockets(pid));
  for (let sample = 0; sample < SAMPLES && open.length > 0; sample++) {
    await sleep(clock, LONG_CONNECTION_MS / SAMPLES, signal);
    const current = new Set(inboundConnections(await readSockets(pid)));
    open = open.filter((connection) => current.has(connection));
  }
  const fromProxy = addressPattern(proxyAddress());
  const Proxied = open.filter((connection) => fromProxy.test(connection)).length;
  return { Proxied, Direct: open.length - Proxied };
}

/** Returns a key for each connection from outside the task, which starts with the client's address. */
function inboundConnections(table: string): string[] {
  const sockets = table.split('\n').map((line) => {
    const [, local = '', remote = '', state, , , , , , inode] = line.trim().split(/\s+/);
    return { port: local.split(':')[1], remote, state, inode };
  });
  const listening = new Set(sockets.flatMap(({ state, port }) => (state === LISTEN ? port : [])));
  return sockets
    .filter(({ state, port }) => state === ESTABLISHED && listening.has(port))
    .filter(({ remote }) => !LOOPBACK_ADDRESS.test(remote.split(':')[0] ?? ''))
    .map(({ remote, port, inode }) => `${remote} ${port} ${inode}`);
}
