import { openRedis } from '../../outbound/io/redis.ts';
import type { SinkTarget } from '../settings.ts';
import type { OpenPublisher } from './server-sink.ts';

/** Appends one stream entry per event, with its id, its type and the whole event as JSON. */
export function redisPublisher({
  stream,
  maxLength,
}: Pick<Extract<SinkTarget, { kind: 'redis' }>, 'stream' | 'maxLength'>): OpenPublisher {
  return async (server, dial, credentials) => {
    const tls = server.tls || credentials.ca !== '' || credentials.certificate !== '';
    const connection = await openRedis({ database: 0, tls }, dial, credentials);
    return {
      get closed() {
        return connection.closed;
      },
      publish: (events, signal) =>
        connection.whileOpen(signal, async (call) => {
          for (const event of events) {
            signal.throwIfAborted();
            const { id, type } = event;
            const fields = ['id', id, 'type', type, 'event', JSON.stringify(event)];
            await call('XADD', stream, 'MAXLEN', '~', maxLength, '*', ...fields);
          }
        }),
      close: () => connection.close(),
    };
  };
}
