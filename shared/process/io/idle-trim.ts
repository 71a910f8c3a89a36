import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { isMainThread } from 'node:worker_threads';
import { loadAddon } from '../../io/addon.ts';
import { checksUntilNext, decideTrim, TRIM_START } from '../idle-trim.ts';

const CHECK_MS = 3_000;

/** `collect` is missing if this build of Node does not export the V8 functions that it calls. */
type Addon = { mallocTrim(): void; collect?(): void };

/**
 * Releases memory while this thread is idle. V8 collects garbage only when something allocates, so the garbage from
 * startup or a burst of work would stay for as long as the daemon is idle (after startup, 10 MiB in shoald and 8 MiB in
 * the manager). A fixed 1 MiB young generation would also avoid this, but costs up to twice the CPU in large scheduling
 * rounds. The main thread also releases freed buffers that the C library holds (13 MiB in shoald after an image
 * import).
 *
 * The function does not keep the process alive. `isAtWork` reports work that
 * uses little CPU on this thread. A collection during such work would discard compiled code that is about to run again.
 */
export function trimWhenIdle(isAtWork: () => boolean = () => false): void {
  const { collect = collectTwice, mallocTrim } = loadAddon<Addon>();
  const trimMalloc = isMainThread ? mallocTrim : undefined;
  let state = TRIM_START;
  let seen = cpuAndTimeMs();
  const check = (checks: number) => {
    const now = cpuAndTimeMs();
    // Divide the CPU time by at most one check interval, so that a burst still counts as busy when checks are
    // infrequent.
    const share = (now.cpuMs - seen.cpuMs) / Math.min(CHECK_MS, now.timeMs - seen.timeMs);
    const busyRatio = isAtWork() ? 1 : share;
    seen = now;
    const sample = { busyRatio, heapBytes: heapBytes(), heldBytes: heldBytes(), checks };
    const decision = decideTrim(state, sample);
    state = decision.state;
    if (!decision.collect) return;
    // Let the collection free code that ran only at startup. On the command line, a V8 flag would invalidate the code
    // cache of Node's built-in modules, which doubles the startup time.
    setFlagsFromString('--bytecode-old-age=2');
    collect();
    trimMalloc?.();
    state = { ...state, settledBytes: heldBytes(), liveBytes: heapBytes() };
  };
  const checkLater = () => {
    const checks = checksUntilNext(state);
    const timer = setTimeout(() => {
      check(checks);
      checkLater();
    }, checks * CHECK_MS);
    timer.unref();
  };
  checkLater();
}

/**
 * Returns this thread's CPU time and the current time. Event loop utilization is not used, because on an overloaded
 * host it includes time spent waiting for a core and reads 2 to 10 times too high.
 */
function cpuAndTimeMs(): Readonly<{ cpuMs: number; timeMs: number }> {
  const { user, system } = process.threadCpuUsage();
  return { cpuMs: (user + system) / 1_000, timeMs: performance.now() };
}

function heapBytes(): number {
  return getHeapStatistics().total_physical_size;
}

/** Returns the RSS of the process on the main thread, and only the heap size on a worker thread. */
function heldBytes(): number {
  return isMainThread ? process.memoryUsage.rss() : heapBytes();
}

/**
 * Runs V8's `last-resort` garbage collection, which makes two or three passes. Other kinds of collection keep the freed
 * pages in a pool instead of returning them to the kernel.
 */
function collectTwice(): void {
  setFlagsFromString('--expose-gc');
  const gc: NodeJS.GCFunction = runInNewContext('gc');
  gc({ type: 'major', execution: 'sync', flavor: 'last-resort' });
}
