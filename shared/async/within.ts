import { type Clock, sleep } from '../clock.ts';

/** Reports whether the promise settles within `delayMs`. */
export async function within(
  clock: Clock,
  delayMs: number,
  promise: Promise<unknown>,
): Promise<boolean> {
  const expiry = new AbortController();
  const settled = promise.then(
    () => true,
    () => true,
  );
  const timeout = sleep(clock, delayMs, expiry.signal).then(
    () => false,
    () => false,
  );
  const result = await Promise.race([settled, timeout]);
  expiry.abort();
  return result;
}
