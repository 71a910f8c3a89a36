/** Waits for `work`, and rejects with `timeoutError()` after the timeout or with the signal's reason. `work` continues. */
export function settleWithin<T>(
  work: Promise<T>,
  timeoutMs: number,
  timeoutError: () => Error,
  signal: AbortSignal | undefined,
): Promise<T> {
  const { promise, resolve, reject } = Promise.withResolvers<T>();
  const onAbort = () => reject(signal?.reason);
  const timer = setTimeout(() => reject(timeoutError()), timeoutMs);
  if (signal?.aborted) onAbort();
  signal?.addEventListener('abort', onAbort, { once: true });
  work.then(resolve, reject);
  return promise.finally(() => {
    clearTimeout(timer);
    signal?.removeEventListener('abort', onAbort);
  });
}
