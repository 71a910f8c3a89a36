import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { isMainThread } from 'node:worker_threads';
import { loadAddon } from '../../io/addon.ts';
import {
  afterCheck,
  afterCollection,
  CHECK_MS,
  dueCollection,
  type MemoryUsage,
  TRIM_START,
} from '../idle-trim.ts';

/** The two functions that collect are missing if this build of Node does not export the V8 functions that they call. */
type Addon = { mallocTrim(): void; collect?(): void; startCollection?(): void };

/**
 * Releases memory while this thread is idle. V8 collects garbage only when something allocates, so the garbage from
 * startup or a burst of work would stay for as long as the daemon is idle (after startup, 10 MiB in shoald and 8 MiB in
 * the manager). A fixed 1 MiB young generation would also avoid this, but costs up to twice the CPU in large scheduling
 * rounds. The main thread also releases freed buffers that the C library holds (13 MiB in shoald after an image
 * import).
 *
 * The function does not keep the process alive. `isAtWork` reports work that uses little CPU on this thread. A
 * collection during such work would discard compiled code that is about to run again.
 */
export function trimWhenIdle(isAtWork: () => boolean = () => false): void {
  const { collect, startCollection, mallocTrim } = loadAddon<Addon>();
  let state = TRIM_START;
  let seenMs = cpuMs();
  setInterval(() => {
    const sample = { ...memoryUsage(), cpuMs: cpuMs() - seenMs, isAtWork: isAtWork() };
    seenMs += sample.cpuMs;
    state = afterCheck(state, sample);
    const collection = dueCollection(state, sample);
    if (collection === undefined) return;
    if (collection === 'incremental') startCollection?.();
    else {
      // The first pass marks compiled code as unused, and the second frees it. On the command line, this flag would
      // invalidate the code cache of Node's built-in modules, which doubles the startup time.
      setFlagsFromString('--bytecode-old-age=1');
      collect?.();
      collect?.();
    }
    if (isMainThread) mallocTrim();
    state = afterCollection(state, memoryUsage());
    // The collection itself does not count as work.
    seenMs = cpuMs();
  }, CHECK_MS).unref();
}

/**
 * Returns this thread's CPU time. Event loop utilization is not used, because on an overloaded host it includes time
 * spent waiting for a core and reads 2 to 10 times too high.
 */
function cpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1_000;
}

/** The main thread holds the RSS of the process, and a worker thread only its heap. */
function memoryUsage(): MemoryUsage {
  const heapBytes = getHeapStatistics().total_physical_size;
  return { heapBytes, heldBytes: isMainThread ? process.memoryUsage.rss() : heapBytes };
}
