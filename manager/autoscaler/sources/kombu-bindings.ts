// Reads the bindings of Kombu, which is Celery's messaging library. A binding connects an exchange to a queue. See
// `_queue_bind` in kombu/transport/redis.py, and kombu/transport/virtual/exchange.py.

import type { RedisCall } from '../../integrations/outbound/io/redis.ts';
import { ifAvailable, strings } from './redis.ts';

/** The start of the key of the set that holds an exchange's bindings. */
export const BINDINGS_KEY = '_kombu.binding.';
/** Kombu's default separator, and the one that Celery's manual configures for priorities. */
const SEPARATORS = ['\x06\x16', ':'];
const MAX_BINDINGS = 1_000;

export type Binding = Readonly<{ routingKey: string; isTopic: boolean; queue: string }>;

/** Returns the bindings of an exchange, or undefined if they cannot be read or have an unknown separator. */
export async function bindingsOf(
  call: RedisCall,
  prefix: string,
  exchange: string,
): Promise<readonly Binding[] | undefined> {
  const reply = await ifAvailable(call('SMEMBERS', prefix + BINDINGS_KEY + exchange));
  if (reply === undefined) return undefined;
  const bindings: Binding[] = [];
  for (const member of strings(reply, 'SMEMBERS')) {
    const parts = SEPARATORS.map((each) => member.split(each)).find(({ length }) => length === 3);
    if (parts === undefined) return undefined;
    const [routingKey = '', pattern, queue = ''] = parts;
    // Each worker gets a random queue for a `Broadcast`, which the application knows by the exchange's name.
    const name = queue.startsWith('bcast.') ? exchange : queue;
    bindings.push({ routingKey, isTopic: pattern !== '', queue: name });
  }
  return bindings.length > MAX_BINDINGS ? undefined : bindings;
}

/** Returns the queues that have received a message. Without bindings, the routing key is the queue's name. */
export function routedTo(bindings: readonly Binding[], routingKey: string): readonly string[] {
  if (bindings.length === 0) return [routingKey];
  const matching = bindings.filter((binding) =>
    binding.isTopic
      ? matchesTopic(binding.routingKey, routingKey)
      : binding.routingKey === routingKey,
  );
  // Redis does not hold the type of an exchange. Only a fanout exchange delivers a message that matches no binding.
  const reached = matching.length > 0 ? matching : bindings.filter(({ isTopic }) => !isTopic);
  return reached.map(({ queue }) => queue);
}

/** Unlike in AMQP, both `*` and `#` stand for one or more words. */
function matchesTopic(pattern: string, routingKey: string): boolean {
  const [first = '', ...others] = pattern.split(/(?<=^|\.)[*#](?=\.|$)/);
  const last = others.pop();
  if (last === undefined) return routingKey === pattern;
  if (!routingKey.startsWith(first)) return false;
  let offset = first.length;
  for (const part of others) {
    const found = routingKey.indexOf(part, offset);
    if (found < 0) return false;
    offset = found + part.length;
  }
  return routingKey.slice(offset).endsWith(last);
}
