import type { TLSSocket } from 'node:tls';
import { SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { parseClaim } from '../../../../shared/access/claim.ts';
import type { Log } from '../../../../shared/log.ts';
import type { Client } from '../../engine/clients.ts';
import type { Dispatch } from '../../engine/dispatch.ts';
import { EngineServer } from '../../engine/io/server.ts';

/**
 * TCP keepalive detects a manager that lost power. The terminal sessions that it relayed close a few seconds after this
 * delay.
 */
const KEEP_ALIVE_AFTER_MS = 15_000;

/** Serves the calls that managers relay to this host's tasks. The HTTP server is created on the first connection. */
export class TaskServer {
  readonly #log: Log;
  #dispatch: Dispatch | undefined;
  #http: EngineServer | undefined;

  constructor(log: Log) {
    this.#log = log;
  }

  /** Starts serving. Connections that arrive earlier, while the host is starting, are closed. */
  open(dispatch: Dispatch): void {
    this.#dispatch = dispatch;
  }

  /** Serves a connection. The peer must already be authenticated as a manager of this cluster. */
  accept(socket: TLSSocket): void {
    if (this.#dispatch === undefined) {
      socket.destroy();
      return;
    }
    socket.allowHalfOpen = true; // A relayed stream's output continues after its input ends.
    socket.setNoDelay(true);
    socket.setKeepAlive(true, KEEP_ALIVE_AFTER_MS);
    this.#http ??= new EngineServer(this.#dispatch, {
      socketPath: '', // Unused, because connections are passed to accept().
      identify: callerFor,
      log: this.#log,
    });
    this.#http.accept(socket);
  }

  async close(): Promise<void> {
    this.#dispatch = undefined;
    await this.#http?.close();
  }
}

/**
 * Identifies the user whose call a manager relayed, for event attributes. The manager has already authorized the call.
 */
function callerFor({ address }: Client, authorization: string | undefined) {
  if (authorization === undefined) return { ...SOCKET_CALLER, from: address };
  const { name, way, from } = parseClaim(authorization);
  return { ...SOCKET_CALLER, name, way, from };
}
