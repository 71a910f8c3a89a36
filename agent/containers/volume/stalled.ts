import type { Clock } from '../../../shared/clock.ts';
import { ShoalError } from '../../../shared/errors.ts';

const STALL_MS = 120_000;

/**
 * Passes on the chunks of a volume's archive, and throws if the signal aborts or the next chunk takes too long. It does
 * not wait for the source to end, because a process that reads a frozen volume cannot always be killed.
 */
export async function* failIfStalled(
  clock: Clock,
  chunks: AsyncIterator<Uint8Array>,
  signal: AbortSignal,
  what = "the volume's file system did not respond",
): AsyncGenerator<Uint8Array> {
  const why = `${what} for ${STALL_MS / 1000} s`;
  try {
    for (;;) {
      signal.throwIfAborted();
      const { promise, resolve, reject } = Promise.withResolvers<IteratorResult<Uint8Array>>();
      const timer = clock.after(STALL_MS, () => reject(new ShoalError('deadline-exceeded', why)));
      const onAbort = () => reject(signal.reason);
      signal.addEventListener('abort', onAbort);
      chunks.next().then(resolve, reject);
      const { done, value } = await promise.finally(() => {
        timer.cancel();
        signal.removeEventListener('abort', onAbort);
      });
      if (done) return;
      yield value;
    }
  } finally {
    chunks.return?.().catch(() => undefined); // The source's errors no longer have a consumer.
  }
}
