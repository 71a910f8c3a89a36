type Results<T extends readonly unknown[]> = { -readonly [K in keyof T]: Awaited<T[K]> };

/**
 * Like `Promise.all`, but rejects only after every step has settled, with the earliest error. Use it for steps that acquire
 * something, because a step that is still running would acquire it after the caller's cleanup.
 */
export async function finishAll<T extends readonly unknown[] | []>(steps: T): Promise<Results<T>> {
  try {
    return await Promise.all(steps);
  } catch (error) {
    await Promise.allSettled(steps);
    throw error;
  }
}

/** Like `finishAll`, but the first failure also aborts the signal that `start` receives, so that the other steps stop early. */
export function finishOrCancelAll<T extends readonly unknown[] | []>(
  signal: AbortSignal,
  start: (signal: AbortSignal) => T,
): Promise<Results<T>> {
  const failed = new AbortController();
  const steps = start(AbortSignal.any([signal, failed.signal]));
  Promise.all(steps).catch((error: unknown) => failed.abort(error));
  return finishAll(steps);
}
