import { once } from 'node:events';
import type { Socket } from 'node:net';
import type { AbstractConnector, Redis, RedisOptions } from 'ioredis';
import { isShoalError, messageOf, ShoalError } from '../../../../shared/errors.ts';
import { isOutsideError } from '../../../../shared/reasons/outside.ts';
import type { Credentials } from '../credentials.ts';
import type { Destination } from './task-port.ts';
import { tlsOptions, tlsOver } from './tls.ts';

/** Timeout for connecting, authenticating and selecting the database. */
const CONNECT_TIMEOUT_MS = 2_000;

/** Runs a command and returns its RESP2 reply, which is a string, number, null or an array of those. */
export type RedisCall = (command: string, ...args: (string | number)[]) => Promise<unknown>;

/** A Redis connection that does not reconnect. If it is lost, the caller opens a new one. */
export class RedisConnection {
  readonly #redis: Redis;
  #closed = false;

  constructor(redis: Redis) {
    this.#redis = redis;
    redis.once('end', () => this.close());
  }

  get closed(): boolean {
    return this.#closed;
  }

  close(): void {
    this.#closed = true;
    this.#redis.disconnect();
  }

  /** Runs `work` and closes the connection on a timeout, because late replies could be mistaken for later ones. */
  async whileOpen<T>(signal: AbortSignal, work: (call: RedisCall) => Promise<T>): Promise<T> {
    signal.throwIfAborted();
    const onAbort = () => {
      if (isShoalError(signal.reason, 'deadline-exceeded')) this.close();
    };
    signal.addEventListener('abort', onAbort, { once: true });
    try {
      return await work((command, ...args) => this.#redis.call(command, ...args));
    } catch (error) {
      // Until the client emits `end`, its errors for a lost connection refer to its internals.
      if (!isOutsideError('redis-connection-lost', messageOf(error))) throw error;
      throw new ShoalError('unavailable', 'the connection was lost', { cause: error });
    } finally {
      signal.removeEventListener('abort', onAbort);
    }
  }
}

/** Connects to a Redis server, authenticates and selects the database. */
export async function openRedis(
  { database, tls }: Readonly<{ database: number; tls: boolean }>,
  { host, port, serverName, openTunnel }: Destination,
  credentials: Credentials,
): Promise<RedisConnection> {
  const { username, password } = credentials;
  const { Redis, AbstractConnector } = await import('ioredis'); // loaded only if Redis is used
  const secure = tls ? tlsOptions(serverName, credentials) : undefined;
  const tunnel = await openTunnel?.();
  const redis = new Redis({
    host,
    port,
    ...(tunnel === undefined
      ? secure && { tls: secure }
      : connectorFor(AbstractConnector, tlsOver(tunnel, secure), tls)),
    protocol: 2, // servers before Redis 6 support only RESP2
    lazyConnect: true,
    retryStrategy: () => null,
    maxRetriesPerRequest: 0,
    enableOfflineQueue: false,
    enableReadyCheck: false, // the check uses INFO, which a metrics user may not be allowed to run
    disableClientInfo: true,
  });
  // Only the `error` event carries the cause of a connection failure.
  let failure: Error | undefined;
  redis.on('error', (error: Error) => {
    failure = error;
  });
  const timer = setTimeout(() => {
    failure = new ShoalError('deadline-exceeded', 'timed out while connecting');
    redis.disconnect();
  }, CONNECT_TIMEOUT_MS);
  try {
    await redis.connect();
    // Send AUTH and SELECT here. The client would continue after a failure and could read the wrong database.
    const user = username === '' ? [] : [username];
    if (password !== '') await redis.call('AUTH', ...user, password);
    if (database !== 0) await redis.call('SELECT', database);
    return new RedisConnection(redis);
  } catch (error) {
    redis.disconnect();
    throw failure ?? error;
  } finally {
    clearTimeout(timer);
  }
}

/** Returns the option that makes the Redis client use an open connection. */
function connectorFor(
  Base: typeof AbstractConnector,
  socket: Socket,
  isTls: boolean,
): Pick<RedisOptions, 'Connector'> {
  class Connector extends Base {
    constructor() {
      super(0);
      this.stream = socket;
      socket.once('error', (error) => {
        this.firstError = error;
      });
    }

    async connect(): Promise<Socket> {
      const signal = AbortSignal.timeout(CONNECT_TIMEOUT_MS);
      if (isTls) await once(socket, 'secureConnect', { signal });
      return socket;
    }
  }
  return { Connector };
}
