import { connectNats } from '../../outbound/io/nats.ts';
import type { OpenPublisher } from './server-sink.ts';

const CONNECT_WITHIN_MS = 5_000;
const ACKNOWLEDGE_WITHIN_MS = 5_000;

/** Publishes to an existing JetStream stream, which deduplicates by event id. */
export function natsPublisher(subject: string): OpenPublisher {
  return async (server, dial, credentials) => {
    const client = await connectNats(server, dial, credentials, CONNECT_WITHIN_MS);
    const { jetstream } = await import('@nats-io/jetstream');
    const stream = jetstream(client, { timeout: ACKNOWLEDGE_WITHIN_MS });
    return {
      get closed() {
        return client.isClosed();
      },
      async publish(events, signal) {
        // Publish sequentially, so that a failure partway through a batch cannot reorder the events.
        for (const event of events) {
          signal.throwIfAborted();
          await stream.publish(subject, JSON.stringify(event), { msgID: event.id });
        }
      },
      close() {
        client.close().catch(() => undefined); // a failure means that the connection is already lost
      },
    };
  };
}
