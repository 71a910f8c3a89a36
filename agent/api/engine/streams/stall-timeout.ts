import { settleWithin } from '../../../../shared/async/settle-within.ts';
import type { Clock } from '../../../../shared/clock.ts';
import { HttpError } from '../../http/http.ts';

/** Minimum transfer rate of a request body. At least `leastBytes` must arrive in every `withinMs` of waiting. */
export type MinThroughput = Readonly<{ withinMs: number; leastBytes: number }>;

/** Clients have the complete JSON body before they send it, so long pauses are not expected. */
export const JSON_MIN_THROUGHPUT: MinThroughput = { withinMs: 60_000, leastBytes: 4_096 };
/** The producer of an archive, such as a build, can pause for minutes. */
export const STREAM_MIN_THROUGHPUT: MinThroughput = { withinMs: 900_000, leastBytes: 4_096 };

/**
 * Yields the chunks of a body. Throws HttpError 408 if the sender stalls, because a stalled request ties up a
 * connection and possibly other resources. Time during which the consumer is not reading does not count toward the
 * timeout.
 */
export async function* withStallTimeout(
  body: AsyncIterable<Uint8Array>,
  { withinMs, leastBytes }: MinThroughput,
  clock: Clock,
): AsyncGenerator<Uint8Array> {
  const chunks = body[Symbol.asyncIterator]();
  let isStalled = false;
  let leftMs = withinMs;
  let bytes = 0;
  const stalled = () => {
    isStalled = true;
    return new HttpError(
      408,
      `the request body stalled: received only ${bytes} bytes in ${withinMs} ms`,
    );
  };
  try {
    for (;;) {
      const startMs = clock.monotonicMs();
      const next = await settleWithin(clock, Math.max(0, leftMs), chunks.next(), stalled);
      if (next.done) return;
      leftMs -= clock.monotonicMs() - startMs;
      bytes += next.value.length;
      if (bytes >= leastBytes) {
        leftMs = withinMs;
        bytes = 0;
      }
      yield next.value;
    }
  } finally {
    // An iterator cannot be closed while its next() call is pending.
    if (!isStalled) await chunks.return?.();
  }
}
