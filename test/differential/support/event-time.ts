import { setTimeout as sleep } from 'node:timers/promises';

/**
 * Returns a value for `since` or `until` that is later than every past event, and not later than any future event.
 * `Date.now()` alone is not enough, because it rounds down to a millisecond that can already have events.
 */
export async function eventTime(): Promise<string> {
  const start = Date.now();
  while (Date.now() <= start) await sleep(1);
  return (Date.now() / 1000).toFixed(3);
}
