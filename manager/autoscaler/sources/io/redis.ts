import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type {
  RedisListMetric,
  RedisStreamMetric,
} from '../../../../shared/gen/shoal/v1/autoscale.ts';
import { listKeys } from '../../../../shared/model/autoscale/job-queues.ts';
import {
  isStackServiceName,
  parseRedisAddresses,
  REDIS_PORT,
  SENTINEL_PORT,
  type Server,
} from '../../../../shared/net/address.ts';
import { isOutsideError } from '../../../../shared/reasons/outside.ts';
import type { Credentials } from '../../../integrations/outbound/credentials.ts';
import type { Dialer } from '../../../integrations/outbound/io/dialer.ts';
import {
  openRedis,
  type RedisCall,
  type RedisConnection,
} from '../../../integrations/outbound/io/redis.ts';
import type { Destination } from '../../../integrations/outbound/io/task-port.ts';
import type { Connections, Lease } from '../connections.ts';
import type { Source } from '../poller.ts';
import type { Measurement } from '../readings.ts';
import { askedAt, backlogOf, elementsOf, masterOf, movedTo, type Redirect } from '../redis.ts';
import { poolKey } from './pool-key.ts';

/** Maximum number of further cluster nodes that one read connects to while a hash slot is being migrated. */
const MAX_IMPORTERS = 16;

/** The settings that determine the connection. */
type RedisMetric = Pick<RedisListMetric, 'address' | 'database' | 'tls' | 'auth' | 'sentinel'>;

/** Returns a source for a Redis list or stream. */
export function redisSource(
  metric: RedisListMetric | RedisStreamMetric,
  dialer: Dialer,
  connections: Connections<RedisConnection>,
): Source {
  return redisSourceOf(metric, dialer, connections, (call) => readLength(metric, call));
}

/** Returns a source whose value `measure` reads from a Redis server. */
export function redisSourceOf(
  metric: RedisMetric,
  dialer: Dialer,
  connections: Connections<RedisConnection>,
  measure: (call: RedisCall) => Promise<number | Measurement>,
): Source {
  const lease = connections.lease();
  let attempt = 0;
  /** The server that a Sentinel or cluster node redirected to. It is used until a read fails. */
  let found: Server | undefined;

  /** The operator of a stack service controls its responses, and must not be able to direct a manager to another address. */
  const followsRedirects = (declared: Server) =>
    metric.sentinel !== '' || !isStackServiceName(declared.host);

  async function readAt(
    server: Server,
    declared: Server,
    known: Credentials,
    signal: AbortSignal,
  ): Promise<number | Measurement> {
    const connect = async (to: Server, through: Lease<RedisConnection>) => {
      const dial = await dialer.resolve(to, declared);
      const options = { database: metric.database, tls: usesTls(metric, to, known) };
      const id = poolKey(dial, ...Object.values(options), ...Object.values(known));
      return await through.use(id, () => openRedis(options, dial, known));
    };
    const opened = new Map<string, Promise<RedisConnection>>();
    /** The leases for the nodes that import a hash slot. They are held for one read. */
    const importers: Lease<RedisConnection>[] = [];
    let isOver = false;
    const importer = (to: Server) => {
      const address = `${to.host}:${to.port}`;
      const open = opened.get(address);
      if (open !== undefined) return open;
      if (isOver || opened.size >= MAX_IMPORTERS)
        throw new ShoalError('unavailable', 'too many redirects');
      const through = connections.lease();
      importers.push(through);
      const connection = connect(to, through);
      opened.set(address, connection);
      return connection;
    };
    const withAsking =
      (call: RedisCall): RedisCall =>
      async (...command) => {
        try {
          return await call(...command);
        } catch (error) {
          const asked = askedAt(messageOf(error));
          if (asked === undefined) throw error;
          const candidates = followsRedirects(declared)
            ? [{ ...server, host: asked.host || server.host, port: asked.port }]
            : parseRedisAddresses(metric.address).filter(
                ({ host, port }) => host !== declared.host || port !== declared.port,
              );
          // Of the listed nodes, only the one that imports the slot accepts the command.
          const replies = candidates.map(async (to) =>
            (await importer(to)).whileOpen(signal, (other) =>
              Promise.all([other('ASKING'), other(...command)]),
            ),
          );
          const [, reply] = await Promise.any(replies).catch(({ errors }: AggregateError) => {
            throw errors.find((each) => movedTo(messageOf(each)) === undefined) ?? error;
          });
          return reply;
        }
      };
    try {
      const connection = await connect(server, lease);
      return await connection.whileOpen(signal, (call) => measure(withAsking(call)));
    } finally {
      isOver = true;
      for (const each of importers) each.close();
    }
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
      if (declared === undefined)
        throw new TypeError('a Redis metric must have at least one address');
      let server = found ?? declared;
      let credentials: Credentials | undefined;
      try {
        const known = dialer.credentials(metric.auth);
        credentials = known;
        if (found === undefined && isSentinel) {
          const tls = usesTls(metric, declared, known);
          const dial = await dialer.resolve(declared);
          found = { ...(await querySentinel(metric.sentinel, tls, dial, known, signal)), tls };
          server = found;
        }
        try {
          return await readAt(server, declared, known, signal);
        } catch (error) {
          const elsewhere = movedTo(messageOf(error));
          if (elsewhere === undefined || !followsRedirects(declared)) throw error;
          const { port } = elsewhere;
          found = { ...server, host: elsewhere.host || server.host, port };
          server = found;
          return await readAt(server, declared, known, signal);
        }
      } catch (error) {
        attempt += 1;
        found = undefined;
        throw dialer.errorFor(error, server, credentials);
      }
    },
  };
}

/** Reports whether to use TLS. Configuring a CA or client certificate implies it. */
function usesTls(metric: RedisMetric, server: Server, { ca, certificate }: Credentials): boolean {
  return metric.tls || server.tls || ca !== '' || certificate !== '';
}

/**
 * Asks a Sentinel for the master. It tries without a password first, because many Sentinels have none, and then with
 * the master's credentials.
 */
async function querySentinel(
  name: string,
  tls: boolean,
  dial: Destination,
  known: Credentials,
  signal: AbortSignal,
): Promise<Redirect> {
  const query = async (credentials: Credentials) => {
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
    return await query({ ...known, username: '', password: '' });
  } catch (error) {
    if (known.password === '' || !isOutsideError('redis-needs-password', messageOf(error)))
      throw error;
    return await query(known);
  }
}

async function readLength(
  metric: RedisListMetric | RedisStreamMetric,
  call: RedisCall,
): Promise<Measurement> {
  if ('stream' in metric) return await backlogOf(call, metric.stream, metric.group);
  const keys = listKeys(metric);
  const lengths = await Promise.all(keys.map((key) => elementsOf(call, key)));
  return {
    value: lengths.reduce((sum, length) => sum + length, 0),
    absent: keys.filter((_, index) => lengths[index] === 0).map((key) => `key ${key}`),
  };
}
