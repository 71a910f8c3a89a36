import type { ConsumerInfo, JetStreamManager } from '@nats-io/jetstream';
import type { NatsConnection as Client } from '@nats-io/transport-node';
import type { Clock } from '../../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import type { NatsMetric } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import { parseNatsUrls, type Server } from '../../../../shared/net/address.ts';
import type { Credentials } from '../../../integrations/outbound/credentials.ts';
import type { Dialer } from '../../../integrations/outbound/io/dialer.ts';
import { connectNats } from '../../../integrations/outbound/io/nats.ts';
import type { Destination } from '../../../integrations/outbound/io/task-port.ts';
import type { Connection, Connections } from '../connections.ts';
import { READ_TIMEOUT_MS } from '../intervals.ts';
import type { Source } from '../poller.ts';
import { ConcurrencyLimit } from '../queue-limits.ts';
import type { Measurement } from '../readings.ts';
import { poolKey } from './pool-key.ts';

/** Returns a source for a JetStream consumer's backlog. `timeoutMs` is the timeout, including connecting. */
export function natsSource(
  metric: NatsMetric,
  dialer: Dialer,
  connections: Connections<NatsConnection>,
  clock: Pick<Clock, 'monotonicMs'>,
  timeoutMs = READ_TIMEOUT_MS,
): Source {
  const lease = connections.lease();
  const limit = new ConcurrencyLimit();
  let attempt = 0;
  return {
    kind: 'queue',
    where: metric.url.includes('@') ? 'nats' : metric.url,
    close: () => lease.close(),
    async read() {
      const servers = parseNatsUrls(metric.url);
      // Try one server per read and move on after a failure, because an unresponsive server uses the whole timeout.
      const server = servers[attempt % servers.length] ?? servers[0];
      if (server === undefined) throw new TypeError('a NATS URL must have at least one server');
      let credentials: Credentials | undefined;
      try {
        const known = dialer.credentials(metric.auth);
        credentials = known;
        const dial = await dialer.resolve(server);
        const id = poolKey(dial, server.tls, ...Object.values(known));
        const connection = await lease.use(id, () => openNats(server, dial, known, timeoutMs));
        const info = await connection.consumerInfo(metric.stream, metric.consumer);
        return consumerBacklog(info, limit, clock.monotonicMs());
      } catch (error) {
        attempt += 1;
        throw dialer.errorFor(error, server, credentials);
      }
    },
  };
}

/** Returns the number of messages that are delivered but not acknowledged, or that the server would deliver to more workers. */
export function consumerBacklog(
  info: ConsumerInfo,
  limit: ConcurrencyLimit,
  nowMs: number,
): Measurement {
  const { num_pending: pending, num_ack_pending: running, config } = info;
  const backlog = { waiting: info.paused ? 0 : pending, running };
  const { certain, possible } = limit.demand(backlog, config.max_ack_pending ?? 0, nowMs);
  const held = pending + running - possible;
  return {
    value: possible,
    // A free worker of a pull consumer has an open pull request. The workers of a push consumer send none.
    ...(!config.deliver_subject && { maxFreeWorkers: info.num_waiting }),
    ...(held > 0 && { held }),
    ...(possible > certain && { uncertain: { jobs: possible - certain } }),
  };
}

export class NatsConnection implements Connection {
  readonly #client: Client;
  readonly #manager: JetStreamManager;

  constructor(client: Client, manager: JetStreamManager) {
    this.#client = client;
    this.#manager = manager;
  }

  get closed(): boolean {
    return this.#client.isClosed();
  }

  close(): void {
    this.#client.close().catch(() => undefined);
  }

  async consumerInfo(stream: string, consumer: string): Promise<ConsumerInfo> {
    try {
      return await this.#manager.consumers.info(stream, consumer);
    } catch (error) {
      const message = `stream ${stream}, consumer ${consumer}: ${messageOf(error)}`;
      throw new ShoalError('failed-precondition', message);
    }
  }
}

async function openNats(
  server: Server,
  dial: Destination,
  known: Credentials,
  timeoutMs: number,
): Promise<NatsConnection> {
  const client = await connectNats(server, dial, known, timeoutMs);
  try {
    const { jetstreamManager } = await import('@nats-io/jetstream');
    const manager = await jetstreamManager(client, { timeout: timeoutMs, checkAPI: false });
    return new NatsConnection(client, manager);
  } catch (error) {
    client.close().catch(() => undefined);
    throw error;
  }
}
