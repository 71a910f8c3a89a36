import { type Clock, sleep } from '../clock.ts';
import { isShoalError } from '../errors.ts';

const DEFAULT_ATTEMPTS = 5;

export type ConflictPolicy = Readonly<{
  /** Maximum number of attempts. The default is 5. */
  attempts?: number;
  /** Reports whether an error is a conflict. The default accepts a ShoalError with the code `out-of-sequence`, also as a `cause`. */
  isConflict?: (error: unknown) => boolean | Promise<boolean>;
  /** The pause between attempts. Without it, the next attempt starts immediately. */
  pause?: Readonly<{ clock: Clock; delayMs: number; signal?: AbortSignal | undefined }>;
}>;

/**
 * Repeats `attempt` while its write conflicts with a concurrent one, and throws the last conflict if the attempts run out.
 * Each attempt must read the objects again, so that the concurrent change is not overwritten.
 */
export async function retryConflicts<T>(
  attempt: () => Promise<T>,
  { attempts = DEFAULT_ATTEMPTS, isConflict = isCausedByConflict, pause }: ConflictPolicy = {},
): Promise<T> {
  for (let count = 1; ; count++) {
    try {
      return await attempt();
    } catch (error) {
      if (count >= attempts || !(await isConflict(error))) throw error;
    }
    if (pause !== undefined) await sleep(pause.clock, pause.delayMs, pause.signal);
  }
}

export function isOutOfSequence(error: unknown): boolean {
  return isShoalError(error, 'out-of-sequence');
}

/** The Engine API wraps the errors of the control plane. */
function isCausedByConflict(error: unknown): boolean {
  return isOutOfSequence(error instanceof Error && !isShoalError(error) ? error.cause : error);
}

/** Reports whether a write failed because one of its objects was changed or removed after it was read. */
export function isChangedOrRemoved(error: unknown): boolean {
  return isOutOfSequence(error) || isShoalError(error, 'not-found');
}
