import type { Clock } from '../../../../shared/clock.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import type { Random } from '../../../../shared/random.ts';
import { Access, type AccessDeps, accessDeps } from '../../../outbound/io/dialer.ts';
import type { ReadView } from '../../../store/types.ts';
import type { OutsideMetric, OutsideReader } from '../../sources.ts';
import { Connections } from '../connections.ts';
import { Follower, type Source } from '../follower.ts';
import { type HttpConnection, httpSource, prometheusSource } from './http.ts';
import { type NatsConnection, natsSource } from './nats.ts';
import { type RedisConnection, redisSource } from './redis.ts';

export type OutsideReaderDeps = Readonly<{
  /** Used to look up the secrets and services that metrics refer to. */
  store: Pick<ReadView, 'get' | 'all' | 'byName'>;
  clock: Clock;
  random: Random;
  log: Log;
}>;

/**
 * Creates a reader that polls Redis, NATS, Prometheus and JSON endpoints from this node. Each leader term has its own.
 */
export function createOutsideReader({ store, ...deps }: OutsideReaderDeps): OutsideReader {
  const access = accessDeps(store, deps.clock);
  const connections: AllConnections = {
    redis: new Connections(),
    nats: new Connections(),
    http: new Connections(),
  };
  return new Follower({ ...deps, open: (metric) => sourceOf(metric, access, connections) });
}

type AllConnections = Readonly<{
  redis: Connections<RedisConnection>;
  nats: Connections<NatsConnection>;
  http: Connections<HttpConnection>;
}>;

function sourceOf(
  { key, metric: { kind } }: OutsideMetric,
  deps: AccessDeps,
  connections: AllConnections,
): Source {
  const [serviceId = ''] = key.split('/');
  const access = new Access(deps, serviceId);
  switch (kind?.$case) {
    case 'redisList':
    case 'redisStream':
      return redisSource(kind.value, access, connections.redis);
    case 'nats':
      return natsSource(kind.value, access, connections.nats);
    case 'prometheus':
      return prometheusSource(kind.value, access, connections.http);
    case 'http':
      return httpSource(kind.value, access, connections.http);
    default:
      return noSource(kind?.$case ?? 'none');
  }
}

/** Returns a source that always fails, for a metric that agents measure and that was passed here by mistake. */
function noSource(kind: string): Source {
  const error = new ShoalError('invalid-argument', `${kind} is no metric of an outside source`);
  return {
    kind: 'queue',
    where: kind,
    close: () => undefined,
    read: () => Promise.reject(error),
  };
}
