import type { Clock } from '../../../../shared/clock.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import { isLibraryKind, LIBRARIES } from '../../../../shared/model/autoscale/job-queues.ts';
import type { Random } from '../../../../shared/random.ts';
import { dialerDeps } from '../../../integrations/outbound/io/dialer.ts';
import type { HttpConnection } from '../../../integrations/outbound/io/http.ts';
import type { RedisConnection } from '../../../integrations/outbound/io/redis.ts';
import {
  SourceDialer,
  type SourceDialerDeps,
} from '../../../integrations/outbound/io/source-dialer.ts';
import type { TaskPortClient } from '../../../integrations/outbound/io/task-port.ts';
import type { ReadView } from '../../../store/types.ts';
import type { ExternalMetric, ExternalReader } from '../../sources.ts';
import { Connections } from '../connections.ts';
import { JobCounter } from '../job-queue.ts';
import { type Source, SourcePoller } from '../poller.ts';
import { httpSource, prometheusSource } from './http.ts';
import { type NatsConnection, natsSource } from './nats.ts';
import { redisSource, redisSourceOf } from './redis.ts';

export type ExternalReaderDeps = Readonly<{
  /** Used to look up the secrets, services and tasks that metrics refer to. */
  store: Pick<ReadView, 'get' | 'all' | 'byName' | 'byKey' | 'tasksOfService' | 'cluster'>;
  openTaskPort: TaskPortClient;
  clock: Clock;
  random: Random;
  log: Log;
}>;

/**
 * Creates a reader that polls Redis, NATS, Prometheus and JSON endpoints. Each leader term has its own.
 */
export function createExternalReader({
  store,
  openTaskPort,
  ...deps
}: ExternalReaderDeps): ExternalReader {
  const dialer = { ...dialerDeps(store, deps.clock), store, openTaskPort };
  const connections: AllConnections = {
    redis: new Connections(),
    nats: new Connections(),
    http: new Connections(),
  };
  return new SourcePoller({
    ...deps,
    open: (metric) => sourceOf(metric, dialer, connections, deps.clock),
  });
}

type AllConnections = Readonly<{
  redis: Connections<RedisConnection>;
  nats: Connections<NatsConnection>;
  http: Connections<HttpConnection>;
}>;

function sourceOf(
  { key, metric: { kind } }: ExternalMetric,
  deps: SourceDialerDeps,
  connections: AllConnections,
  clock: Clock,
): Source {
  const [serviceId = ''] = key.split('/');
  const dialer = new SourceDialer(deps, serviceId);
  if (isLibraryKind(kind)) {
    const counter = new JobCounter(LIBRARIES[kind.$case], kind.value);
    return redisSourceOf(kind.value, dialer, connections.redis, (call) =>
      counter.measure(call, clock),
    );
  }
  switch (kind?.$case) {
    case 'redisList':
    case 'redisStream':
      return redisSource(kind.value, dialer, connections.redis);
    case 'nats':
      return natsSource(kind.value, dialer, connections.nats, clock);
    case 'prometheus':
      return prometheusSource(kind.value, dialer, connections.http);
    case 'http':
      return httpSource(kind.value, dialer, connections.http);
    default:
      return failingSource(kind?.$case ?? 'none');
  }
}

/** Returns a source that always fails, for a metric that agents measure and that was passed here by mistake. */
function failingSource(kind: string): Source {
  const error = new ShoalError('invalid-argument', `${kind} is not an external metric`);
  return {
    kind: 'queue',
    where: kind,
    close: () => undefined,
    read: () => Promise.reject(error),
  };
}
