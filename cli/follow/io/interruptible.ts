import type { Engine } from '../../engine/io/engine.ts';

/** The user has interrupted a command. */
export class InterruptedError extends Error {}

/**
 * Calls `run` with a signal that Ctrl-C and SIGTERM abort. The signal also cancels the engine's requests, including a
 * build. A second Ctrl-C terminates the process.
 */
export async function interruptible<T>(
  engine: Engine,
  run: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const stop = new AbortController();
  const abort = () => stop.abort();
  process.once('SIGINT', abort);
  process.once('SIGTERM', abort);
  engine.cancelOn(stop.signal);
  try {
    return await run(stop.signal);
  } catch (cause) {
    if (!stop.signal.aborted) throw cause;
    throw new InterruptedError(
      'interrupted: completed steps were not rolled back. Run the same command again to resume',
      { cause },
    );
  } finally {
    process.off('SIGINT', abort);
    process.off('SIGTERM', abort);
  }
}
