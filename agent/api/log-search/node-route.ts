// How a manager reads a log of a node. The response has one JSON record per line. An empty line shows that
// the node is still searching or following, and the last line has the time at which another request can continue.

import { messageOf } from '../../../shared/errors.ts';
import type { TaskContainer } from '../../../shared/gen/shoal/v1/control.ts';
import type { Codec } from '../../../shared/json/codec.ts';
import { isObject, parseJson } from '../../../shared/json/fields.ts';
import type { Call } from '../http/http.ts';
import type { Route } from '../http/router.ts';
import { type TaskHosts, toRelayedCall } from '../relay/relayed-routes.ts';
import type { Timed } from './order.ts';

export type Records<R> = AsyncGenerator<readonly R[], string>;

export interface NodeLog<Q, R> {
  /**
   * Yields the matching records, and empty batches as signs of life. Returns the time up to which the log was read.
   * With `follow`, it returns only if the reader falls behind.
   */
  read(query: Q, signal: AbortSignal): Records<R>;
}

/** The path at which nodes serve a log, and the encoding of its queries. */
export type NodeEndpoint<Q> = Readonly<{ path: string; query: Codec<Q> }>;

export const JSON_LINES = 'application/x-ndjson';
const CLOSED = 'the connection to the node was closed';
/** The longest line of a task fits even if JSON escapes all of its characters. */
const MAX_LINE_LENGTH = 2 << 20;

/** Returns the route that managers call on this node. The manager has already authorized the user. */
export function nodeLogRoutes<Q>(endpoint: NodeEndpoint<Q>, log: NodeLog<Q, Timed>): Route[] {
  const serve = async (call: Call) => {
    const records = log.read(endpoint.query.decode(await call.json(), ''), call.signal);
    return {
      kind: 'stream',
      status: 200,
      contentType: JSON_LINES,
      chunks: encode(records),
    } as const;
  };
  return [[`POST ${endpoint.path}`, serve]];
}

export function jsonLines(objects: readonly object[]): string {
  return objects.map((object) => `${JSON.stringify(object)}\n`).join('');
}

async function* encode(records: Records<Timed>): AsyncGenerator<string> {
  try {
    for (;;) {
      const next = await records.next();
      yield jsonLines(next.done ? [{ End: next.value }] : next.value) || '\n';
      if (next.done) return;
    }
  } catch (error) {
    yield jsonLines([{ Failure: messageOf(error) }]);
  } finally {
    await records.return('');
  }
}

/** Returns the log of another node. */
export function remoteLog<Q, R>(
  endpoint: NodeEndpoint<Q>,
  hosts: TaskHosts,
  node: TaskContainer,
  call: Call,
): NodeLog<Q, R> {
  return {
    async *read(query, signal) {
      const request = { ...call, method: 'POST', query: new URLSearchParams(), signal };
      const body = JSON.stringify(endpoint.query.encode(query));
      const reply = await hosts.send(node, toRelayedCall(request, '', endpoint.path, body));
      const status = 'status' in reply ? reply.status : 0;
      if (reply.kind !== 'stream' || status !== 200) {
        throw new Error(`the node responded with status ${status}`);
      }
      return yield* decode<R>(untilClosed(reply.chunks));
    },
  };
}

async function* untilClosed<T>(chunks: AsyncIterable<T>): AsyncGenerator<T> {
  try {
    yield* chunks;
  } catch (cause) {
    throw new Error(CLOSED, { cause });
  }
}

async function* decode<R>(chunks: AsyncIterable<Uint8Array | string>): Records<R> {
  const decoder = new TextDecoder();
  let rest = '';
  for await (const chunk of chunks) {
    const text = typeof chunk === 'string' ? chunk : decoder.decode(chunk, { stream: true });
    const lines = (rest + text).split('\n');
    rest = lines.pop() ?? '';
    if (rest.length > MAX_LINE_LENGTH) throw new Error("the node's response is malformed");
    const objects = lines
      .filter((line) => line !== '')
      .map(parseJson)
      .filter(isObject);
    yield objects.filter(({ Time }) => typeof Time === 'string') as R[];
    const { End, Failure } = objects.at(-1) ?? {};
    if (typeof Failure === 'string') throw new Error(Failure);
    if (typeof End === 'string') return End;
  }
  throw new Error(CLOSED);
}
