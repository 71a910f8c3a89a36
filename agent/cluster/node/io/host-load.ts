import { readFileSync } from 'node:fs';
import type { Clock } from '../../../../shared/clock.ts';
import type { NodeLoad } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import type { MemoryReading } from '../../../containers/capacity/reading.ts';
import { type LoadTexts, loadBetween } from '../host-load.ts';

/** Interval between readings. Heartbeats in between repeat the last value. */
const PERIOD_MS = 5_000;

/**
 * Returns a function that reports this host's load. It returns undefined before the second reading or if /proc is
 * unreadable.
 */
export function hostLoad(
  clock: Clock,
  memory: () => MemoryReading | undefined,
): () => NodeLoad | undefined {
  let readAtMs = Number.NEGATIVE_INFINITY;
  let before: LoadTexts | undefined;
  let load: NodeLoad | undefined;
  return () => {
    const nowMs = clock.monotonicMs();
    if (nowMs - readAtMs < PERIOD_MS) return load;
    readAtMs = nowMs;
    const now = read();
    load = before && now && loadBetween(before, now);
    // Under a limit on the containers, the share refers to that limit, which is the node's size.
    const reading = memory();
    if (load && reading?.limited.length)
      load = { ...load, memory: 1 - reading.availableBytes / reading.totalBytes };
    before = now;
    return load;
  };
}

function read(): LoadTexts | undefined {
  try {
    return {
      stat: readFileSync('/proc/stat', 'utf8'),
      memory: readFileSync('/proc/meminfo', 'utf8'),
    };
  } catch {
    return undefined; // Without /proc, the node reports no CPU or memory load.
  }
}
