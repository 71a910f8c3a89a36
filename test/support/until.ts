import { setTimeout as sleep } from 'node:timers/promises';

/** Polls until `ask` returns a value. The timeout only stops a broken test and is not a performance assertion. */
export async function until<T>(
  what: string,
  ask: () => Promise<T | undefined | false>,
  withinMs = 240_000,
): Promise<T> {
  const firstMs = performance.now();
  let last = '';
  for (;;) {
    const started = performance.now();
    try {
      const answer = await ask();
      if (answer !== undefined && answer !== false) return answer;
      last = '';
    } catch (error) {
      last = error instanceof Error ? `: ${error.message}` : '';
    }
    const waitedMs = performance.now() - firstMs;
    if (waitedMs > withinMs) throw new Error(`waited in vain for ${what}${last}`);
    // A question that starts a program is expensive, and would otherwise take the CPU from the work that it waits for.
    const pauseMs = Math.min(Math.max(2 * (performance.now() - started), 100), 1_500);
    // The longer a wait has lasted, the less a further delay matters.
    await sleep(pauseMs + Math.min(waitedMs / 8, 1_000));
  }
}
