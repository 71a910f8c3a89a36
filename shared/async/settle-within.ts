import type { Clock } from '../clock.ts';

/** Waits for `work`, and rejects with `timeoutError()` after the timeout or with the signal's reason. `work` continues. */
export function settleWithin<T>(
  clock: Clock,
  timeoutMs: number,
  work: Promise<T>,
  timeoutError: () => Error,
  signal?: AbortSignal,
): Promise<T> {
  const { promise, resolve, reject } = Promise.withResolvers<T>();
  const onAbort = () => reject(signal?.reason);
  const timer = clock.after(timeoutMs, () => reject(timeoutError()));
  if (signal?.aborted) onAbort();
  signal?.addEventListener('abort', onAbort, { once: true });
  work.then(resolve, reject);
  return promise.finally(() => {
    timer.cancel();
    signal?.removeEventListener('abort', onAbort);
  });
}
