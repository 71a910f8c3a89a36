import { aborted } from '../../../shared/async/abort.ts';
import { sleep } from '../../../shared/clock.ts';
import { systemClock } from '../../../shared/io/system.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { InterruptedError } from '../../terminal/interrupted-error.ts';
import { DeadlineError } from './follow.ts';

/** Time for an interrupted command to clean up. Work that ignores the signal, such as reading files, is abandoned then. */
const CLEANUP_MS = 2_000;

export const RESUMABLE =
  'completed steps were not rolled back. Run the same command again to resume';

/**
 * Calls `run` with a signal that Ctrl-C and SIGTERM abort. The signal also cancels the engine's requests, including a
 * build. A second Ctrl-C terminates the process.
 */
export async function interruptible<T>(
  engine: Engine,
  run: (signal: AbortSignal) => Promise<T>,
  outcome: () => string = () => RESUMABLE,
): Promise<T> {
  const stop = new AbortController();
  const abort = () => stop.abort();
  process.once('SIGINT', abort);
  process.once('SIGTERM', abort);
  const timedOut = new AbortController();
  engine.cancelOn(AbortSignal.any([stop.signal, timedOut.signal]));
  const abandon = async () => {
    await aborted(stop.signal);
    await sleep(systemClock, CLEANUP_MS);
    throw stop.signal.reason;
  };
  try {
    return await Promise.race([run(stop.signal), abandon()]);
  } catch (cause) {
    // An open request to a silent daemon would keep the process from exiting.
    if (cause instanceof DeadlineError) timedOut.abort(cause);
    if (!stop.signal.aborted) throw cause;
    throw new InterruptedError(`interrupted: ${outcome()}`, { cause });
  } finally {
    process.off('SIGINT', abort);
    process.off('SIGTERM', abort);
  }
}
