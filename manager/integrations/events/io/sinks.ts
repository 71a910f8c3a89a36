import type { Clock } from '../../../../shared/clock.ts';
import { parseNatsUrls, parseRedisAddresses } from '../../../../shared/net/address.ts';
import type { ReadView } from '../../../store/types.ts';
import { Dialer, dialerDeps } from '../../outbound/io/dialer.ts';
import type { OpenSink } from '../sink.ts';
import { natsPublisher } from './nats.ts';
import { redisPublisher } from './redis.ts';
import { ServerSink } from './server-sink.ts';
import { WebhookSink } from './webhook.ts';

/** Returns a factory for sinks. */
export function sinkOpener(
  store: Pick<ReadView, 'get' | 'all' | 'byName' | 'cluster'>,
  clock: Clock,
): OpenSink {
  const dialer = new Dialer(dialerDeps(store, clock));
  return ({ target, auth }) => {
    switch (target.kind) {
      case 'webhook':
        return new WebhookSink(target, auth, dialer);
      case 'nats':
        return new ServerSink(
          parseNatsUrls(target.url),
          auth,
          dialer,
          natsPublisher(target.subject),
        );
      case 'redis':
        return new ServerSink(
          parseRedisAddresses(target.url),
          auth,
          dialer,
          redisPublisher(target),
        );
      default:
        throw new TypeError(`a ${target.kind} sink does not receive events`);
    }
  };
}
