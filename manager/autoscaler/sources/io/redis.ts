import type { Redis } from 'ioredis';
import { isShoalError, messageOf, ShoalError } from '../../../../shared/errors.ts';
import type {
  RedisListMetric,
  RedisStreamMetric,
} from '../../../../shared/gen/shoal/v1/autoscale.ts';
import {
  type Dial,
  isStackServiceName,
  parseRedisAddresses,
  REDIS_PORT,
  SENTINEL_PORT,
  type Server,
} from '../../../model/address.ts';
import type { Credentials } from '../../../outbound/credentials.ts';
import { type Access, fingerprint, sourceError } from '../../../outbound/io/dialer.ts';
import { tlsOptions } from '../../../outbound/io/tls.ts';
import type { Connection, Connections } from '../connections.ts';
import type { Source } from '../follower.ts';
import { READ_WITHIN_MS } from '../pace.ts';
import {
  backlogOf,
  type Elsewhere,
  elementsOf,
  masterOf,
  movedTo,
  type RedisCall,
} from '../redis.ts';

type RedisMetric = RedisListMetric | RedisStreamMetric;

/** Returns a source for a Redis list or stream. */
export function redisSource(
  metric: RedisMetric,
  access: Access,
  connections: Connections<RedisConnection>,
): Source {
  const lease = connections.lease();
  let attempt = 0;
  /** The server that a Sentinel or cluster node redirected to. It is used until a read fails. */
  let found: Server | undefined;

  async function readAt(server: Server, known: Credentials, signal: AbortSignal): Promise<number> {
    const dial = await access.dial(server);
    const how = { database: metric.database, tls: wantsTls(metric, server, known) };
    const id = fingerprint(...Object.values(dial), ...Object.values(how), ...Object.values(known));
    const connection = await lease.use(id, () => openRedis(how, dial, known));
    return await connection.whileOpen(signal, (call) => ask(metric, call));
  }

  return {
    kind: 'queue',
    where: metric.address.includes('@') ? 'redis' : metric.address,
    close: () => lease.close(),
    async read(signal) {
      const isSentinel = metric.sentinel !== '';
      const servers = parseRedisAddresses(metric.address, isSentinel ? SENTINEL_PORT : REDIS_PORT);
      // Try one server per read and move on after a failure, because an unresponsive server uses the whole timeout.
      const declared = servers[attempt % servers.length];
      if (declared === undefined) throw new TypeError('a list has one address at least');
      let server = found ?? declared;
      let credentials: Credentials | undefined;
      try {
        const known = access.credentials(metric.auth);
        credentials = known;
        if (found === undefined && isSentinel) {
          const tls = wantsTls(metric, declared, known);
          const dial = await access.dial(declared);
          found = { ...(await askSentinel(metric.sentinel, tls, dial, known, signal)), tls };
          server = found;
        }
        try {
          return await readAt(server, known, signal);
        } catch (error) {
          const elsewhere = movedTo(messageOf(error));
          // An operator controls the responses of its own service, and must not direct a manager to another address.
          if (elsewhere === undefined || (!isSentinel && isStackServiceName(declared.host)))
            throw error;
          const { port } = elsewhere;
          found = { ...server, host: elsewhere.host || server.host, port };
          server = found;
          return await readAt(server, known, signal);
        }
      } catch (error) {
        attempt += 1;
        found = undefined;
        throw sourceError(error, server, credentials, access.hintFor(server));
      }
    },
  };
}

/** Reports whether to use TLS. Configuring a CA or client certificate implies it. */
function wantsTls(metric: RedisMetric, server: Server, { ca, certificate }: Credentials): boolean {
  return metric.tls || server.tls || ca !== '' || certificate !== '';
}

/**
 * Asks a Sentinel for the master. It tries without a password first, because many Sentinels have none, and then with
 * the master's credentials.
 */
async function askSentinel(
  name: string,
  tls: boolean,
  dial: Dial,
  known: Credentials,
  signal: AbortSignal,
): Promise<Elsewhere> {
  const ask = async (credentials: Credentials) => {
    const connection = await openRedis({ database: 0, tls }, dial, credentials);
    const close = () => connection.close(); // this connection is not pooled
    signal.addEventListener('abort', close, { once: true });
    try {
      return await connection.whileOpen(signal, (call) => masterOf(call, name));
    } finally {
      signal.removeEventListener('abort', close);
      close();
    }
  };
  try {
    return await ask({ ...known, username: '', password: '' });
  } catch (error) {
    if (known.password === '' || !messageOf(error).startsWith('NOAUTH')) throw error;
    return await ask(known);
  }
}

function ask(metric: RedisMetric, call: RedisCall): Promise<number> {
  if ('stream' in metric) return backlogOf(call, metric.stream, metric.group);
  return elementsOf(call, metric.key);
}

/**
 * Matches the client's errors for a lost connection. Before its `end` event, the message refers to client internals.
 */
const LOST = /^Connection is closed\.|^Stream isn't writeable/;

/** A Redis connection that does not reconnect. If it is lost, the next read opens a new one. */
export class RedisConnection implements Connection {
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
      if (!LOST.test(messageOf(error))) throw error;
      throw new ShoalError('unavailable', 'the connection was lost', { cause: error });
    } finally {
      signal.removeEventListener('abort', onAbort);
    }
  }
}

export async function openRedis(
  { database, tls }: Readonly<{ database: number; tls: boolean }>,
  { host, port, serverName }: Dial,
  credentials: Credentials,
): Promise<RedisConnection> {
  const { username, password } = credentials;
  const { Redis } = await import('ioredis'); // loaded only if a Redis metric is used
  const redis = new Redis({
    host,
    port,
    ...(tls ? { tls: tlsOptions(serverName, credentials) } : {}),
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
    failure = new ShoalError('deadline-exceeded', 'the connection is not made in time');
    redis.disconnect();
  }, READ_WITHIN_MS);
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
