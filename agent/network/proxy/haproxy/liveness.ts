// Distinguishes an HAProxy that is busy from one that hangs.

import { alignedMs, type Clock, sleepOrAbort } from '../../../../shared/clock.ts';
import { messageOf } from '../../../../shared/errors.ts';
import type { Log } from '../../../../shared/log.ts';
import type { Activity, ProxyProcess } from './types.ts';

/** A process hangs if it neither responds nor works for this long. */
const IDLE_LIMIT_MS = 15_000;
/** A process works if it uses or waits for a CPU at least this share of the time. */
const BUSY_SHARE = 0.25;
/** Maximum time without any process. The launcher waits that long only after repeated failures. */
const ABSENT_LIMIT_MS = 2000;
/** Maximum number of processes that can exit during one wait. */
const MAX_EXITS = 2;
export const PROBE_MS = 3000;
/** Number of consecutive unanswered probes after which a worker is killed even if it works, for example in an endless loop. */
const MAX_BUSY_PROBES = 15;

/** Follows a process that does not respond yet, and decides how long to wait for it. */
export class Progress {
  #last: Readonly<{ activity: Activity | undefined; atMs: number }> | undefined;
  #idleMs = 0;
  #exits = 0;

  /** Records an observation, and reports whether further waiting is useless. */
  hasStalled(activity: Activity | undefined, nowMs: number): boolean {
    const last = this.#last;
    this.#last = { activity, atMs: nowMs };
    if (last === undefined) return false;
    const elapsedMs = nowMs - last.atMs;
    if (activity?.pid !== last.activity?.pid) {
      this.#idleMs = 0;
      if (last.activity !== undefined) this.#exits += 1;
      return this.#exits > MAX_EXITS;
    }
    // The figure also drops when a new worker replaces the one that was measured.
    const demandMs = Math.abs((activity?.demandMs ?? 0) - (last.activity?.demandMs ?? 0));
    // A long gap between observations means that shoald itself was paused, so it counts as one probe.
    this.#idleMs =
      demandMs >= BUSY_SHARE * elapsedMs ? 0 : this.#idleMs + Math.min(elapsedMs, 2 * PROBE_MS);
    return this.#idleMs >= (activity === undefined ? ABSENT_LIMIT_MS : IDLE_LIMIT_MS);
  }
}

type WatchdogOptions = Readonly<{
  process: Pick<ProxyProcess, 'activity' | 'kill'>;
  /** Reports whether a worker accepts connections but has not responded within `PROBE_MS`. A starting one accepts none. */
  isSilent(): Promise<boolean>;
  /** Called after each probe that finds no silent worker. */
  onPassed(): void;
  clock: Clock;
  log: Log;
}>;

/** Kills the proxy whenever its worker hangs, until the signal aborts. The proxy then restarts as after a crash. */
export async function watchWorker(options: WatchdogOptions, signal: AbortSignal): Promise<void> {
  const { process, isSilent, onPassed, clock, log } = options;
  let progress = new Progress();
  let misses = 0;
  for (let dueMs = clock.monotonicMs() + PROBE_MS; ; ) {
    await sleepOrAbort(clock, Math.max(dueMs - clock.monotonicMs(), 0), signal);
    if (signal.aborted) return;
    dueMs = clock.monotonicMs() + alignedMs(clock, PROBE_MS);
    try {
      if (await isSilent()) {
        misses += 1;
        const hasStalled = progress.hasStalled(process.activity(), clock.monotonicMs());
        if (signal.aborted || (!hasStalled && misses < MAX_BUSY_PROBES)) continue;
        log.warn('restarting the HTTP proxy because it does not respond');
        process.kill();
      } else onPassed();
    } catch (error) {
      log.warn('cannot check the HTTP proxy', { error: messageOf(error) });
    }
    progress = new Progress();
    misses = 0;
  }
}
