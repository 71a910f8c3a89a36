import { setTimeout as delay } from 'node:timers/promises';
import { doubledMs } from '../../../shared/async/backoff.ts';
import { isShoalError } from '../../../shared/errors.ts';
import { DiskSpaceError } from '../../host/disk/free-space.ts';
import { isFinal } from '../../host/http/io/http.ts';

const TRIES = 5;
/** An attempt that transfers this many additional bytes resets the attempt count. */
const PROGRESS_BYTES = 8 << 20;
const RETRY = { firstMs: 500, lastMs: 4_000 };

/**
 * Retries `work` after transient errors, with backoff. `reached` returns the transfer's progress, so that a transfer
 * that keeps advancing over an unreliable connection is not abandoned.
 */
export async function withRetries<T>(
  work: () => Promise<T>,
  signal: AbortSignal,
  reached: () => number = () => 0,
): Promise<T> {
  let reachedBytes = 0;
  for (let tries = 1; ; tries += 1) {
    try {
      return await work();
    } catch (error) {
      signal.throwIfAborted();
      const transient =
        isShoalError(error, 'unavailable') || isShoalError(error, 'resource-exhausted');
      if (reached() >= reachedBytes + PROGRESS_BYTES) {
        tries = 1;
        reachedBytes = reached();
      }
      if (!transient || tries === TRIES || isFinal(error) || error instanceof DiskSpaceError)
        throw error;
    }
    await delay(doubledMs(tries, RETRY), undefined, { signal });
  }
}
