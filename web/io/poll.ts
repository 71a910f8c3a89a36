/** Minimum pause between polls. A slow poll lengthens the pause, so that polling takes at most a fifth of the time. */
const PAUSE_MS = 2_000;
const PAUSE_RATIO = 4;

/**
 * Calls `round` repeatedly until the signal aborts, and pauses while the page is hidden. A `wake` event starts the next
 * round immediately.
 */
export function poll(
  round: () => Promise<void>,
  signal: AbortSignal,
  wake: EventTarget = new EventTarget(),
  minPauseMs = PAUSE_MS,
): void {
  const loop = async () => {
    while (!signal.aborted) {
      const startMs = performance.now();
      await round();
      const pauseMs = Math.max(minPauseMs, PAUSE_RATIO * (performance.now() - startMs));
      await pause(pauseMs, wake, signal);
      await untilVisible(signal);
    }
  };
  void loop();
}

export function pause(ms: number, wake: EventTarget, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = () => {
      clearTimeout(timer);
      wake.removeEventListener('wake', end);
      signal.removeEventListener('abort', end);
      resolve();
    };
    const timer = setTimeout(end, ms);
    wake.addEventListener('wake', end);
    signal.addEventListener('abort', end);
  });
}

/** Resolves as soon as the page is visible. */
export async function untilVisible(signal: AbortSignal): Promise<void> {
  while (document.hidden && !signal.aborted) {
    await new Promise((resolve) => {
      document.addEventListener('visibilitychange', resolve, { once: true });
      signal.addEventListener('abort', resolve, { once: true });
    });
  }
}
