import type { Clock } from '../../../shared/clock.ts';

const INTERVAL_MS = 30_000;

/** Passes chunks on, and yields an empty one whenever the source is silent, so that the receiver does not time out. */
export async function* withKeepAlive(
  clock: Clock,
  chunks: AsyncIterator<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  let next: Promise<IteratorResult<Uint8Array>> | undefined;
  try {
    for (;;) {
      next ??= chunks.next();
      const silence = Promise.withResolvers<undefined>();
      const timer = clock.after(INTERVAL_MS, () => silence.resolve(undefined));
      const result = await Promise.race([next, silence.promise]).finally(() => timer.cancel());
      if (result?.done) return;
      if (result !== undefined) next = undefined;
      yield result?.value ?? new Uint8Array();
    }
  } finally {
    await chunks.return?.();
  }
}
