import { type Clock, sleep } from '../../../shared/clock.ts';

/** Long work lets other work run after this time. */
export const TURN_MS = 20;

/** Yields to the event loop if the present turn has lasted for `TURN_MS`. The store can change meanwhile. */
export type Pause = () => Promise<void>;

/** Returns the function that long work awaits between its steps. It rejects once `signal` has aborted. */
export function pauseOf(clock: Clock, signal?: AbortSignal): Pause {
  let turnAtMs = clock.monotonicMs();
  return async () => {
    if (clock.monotonicMs() - turnAtMs < TURN_MS) return;
    await sleep(clock, 0, signal);
    turnAtMs = clock.monotonicMs();
  };
}
