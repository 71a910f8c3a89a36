/** Polls until `ask` returns a value. The timeout only stops a broken test and is not a performance assertion. */
export async function until<T>(
  what: string,
  ask: () => Promise<T | undefined | false>,
  withinMs = 240_000,
): Promise<T> {
  const end = Date.now() + withinMs;
  let last = '';
  for (;;) {
    try {
      const answer = await ask();
      if (answer !== undefined && answer !== false) return answer;
      last = '';
    } catch (error) {
      last = error instanceof Error ? `: ${error.message}` : '';
    }
    if (Date.now() > end) throw new Error(`waited in vain for ${what}${last}`);
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
}
