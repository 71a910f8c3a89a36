import type { Clock } from '../../../shared/clock.ts';

/** A timer that fires later than this is deferred until pending messages have been read. */
const LATE_MS = 20;

/**
 * Returns a clock whose late timers run after pending input. Node.js runs timers first after a thread is paused, so a
 * member could campaign or step down while the heartbeats it missed are still in its socket buffers. `defer` must run a
 * function after the sockets have been read.
 */
export function deferLateTimers(clock: Clock, defer: (fn: () => void) => void): Clock {
  return {
    now: () => clock.now(),
    monotonicMs: () => clock.monotonicMs(),
    after(delayMs, fn) {
      const dueMs = clock.monotonicMs() + delayMs;
      let isCancelled = false;
      const timer = clock.after(delayMs, () => {
        if (clock.monotonicMs() - dueMs <= LATE_MS) fn();
        else {
          defer(() => {
            if (!isCancelled) fn();
          });
        }
      });
      return {
        cancel: () => {
          isCancelled = true;
          timer.cancel();
        },
      };
    },
  };
}
