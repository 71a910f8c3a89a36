import { join } from 'node:path';
import { getHeapStatistics } from 'node:v8';
import { isMainThread } from 'node:worker_threads';
import { checksUntilNext, judgeTrim, TRIM_START } from '../idle-trim.ts';
import { LIB_FOLDER } from './lib-folder.ts';

const CHECK_MS = 3_000;
const ADDON = join(LIB_FOLDER, 'malloc-trim.node');

/**
 * Gives memory back while this thread idles. V8 collects when something allocates: what a start or a
 * burst of work left behind would stay for as long as the daemon idles after it (measured after a start:
 * 10 MiB in shoald, 8 in the manager). A young generation of 1 MiB from the outset does that too, but
 * takes up to twice the CPU in large scheduling rounds. The main thread also gives back what the C library holds
 * of freed buffers (13 MiB in shoald after an image's import). Needs `--expose-gc`, does nothing without it.
 * Holds no process open. `isAtWork` reports work that leaves this thread little to do: a collection would drop the code that it
 * is about to run again.
 */
export function trimWhenIdle(isAtWork: () => boolean = () => false): void {
  if (globalThis.gc === undefined) return;
  const { collect = collectTwice, mallocTrim } = loadAddon();
  const trimMalloc = isMainThread ? mallocTrim : undefined;
  let state = TRIM_START;
  let seen = cpuAndTimeMs();
  const check = (checks: number) => {
    const now = cpuAndTimeMs();
    // A burst is none the less one in a longer time.
    const share = (now.cpuMs - seen.cpuMs) / Math.min(CHECK_MS, now.timeMs - seen.timeMs);
    const busyRatio = isAtWork() ? 1 : share;
    seen = now;
    const sample = { busyRatio, heapBytes: heapBytes(), heldBytes: heldBytes(), checks };
    const judged = judgeTrim(state, sample);
    state = judged.state;
    if (!judged.collect) return;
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

/** CPU and not the loop's utilization: on a host with more work than cores that counts the waiting too (2 to 10 times). */
function cpuAndTimeMs(): Readonly<{ cpuMs: number; timeMs: number }> {
  const { user, system } = process.threadCpuUsage();
  return { cpuMs: (user + system) / 1_000, timeMs: performance.now() };
}

function heapBytes(): number {
  return getHeapStatistics().total_physical_size;
}

/** The memory of the whole process is the main thread's to watch. */
function heldBytes(): number {
  return isMainThread ? process.memoryUsage.rss() : heapBytes();
}

/** Of the last resort: any other keeps the freed pages in a pool, and so in the process. It collects two or three times. */
function collectTwice(): void {
  globalThis.gc?.({ type: 'major', execution: 'sync', flavor: 'last-resort' });
}

/** Nothing where the addon could not be built. */
function loadAddon(): { mallocTrim?: () => void; collect?: () => void } {
  const addon = { exports: {} };
  try {
    process.dlopen(addon, ADDON);
  } catch {
    return {};
  }
  return addon.exports;
}
