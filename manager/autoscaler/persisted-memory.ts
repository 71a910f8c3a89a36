import type { ScaleMemory } from '../../shared/gen/shoal/v1/autoscale.ts';

// Recommendations are computed every second but stored only with a decision, so a new leader lacks the latest ones. The
// stored memory therefore holds a ceiling, and the leader writes again before it recommends more than that. This lets a
// stabilization window expire despite frequent leader changes, without any writes under steady load.

/**
 * The ceiling covers the recommendations of this period. It is also the minimum interval between writes that lower it.
 */
const STEADY_MS = 30_000;

/** Returns the memory to store for a service, adding the ceiling if it is below `replicas`. */
export function persistedMemory(memory: ScaleMemory, replicas: number, nowMs: number): ScaleMemory {
  const ceiling = ceilingOf(memory, nowMs);
  return ceiling !== undefined && ceiling < replicas ? { ...memory, ceiling } : memory;
}

/**
 * Decides whether to store the memory although there is no decision to record. Returns `now` if recommendations exceed
 * the stored ceiling, and `soon` if the ceiling can be lowered. `stored.atMs` is the time of the last write, or 0 if
 * there was none.
 */
export function shouldPersistMemory(
  stored: Readonly<{ memory: ScaleMemory | undefined; atMs: number }>,
  memory: ScaleMemory,
  replicas: number,
  nowMs: number,
): 'now' | 'soon' | undefined {
  const ceiling = ceilingOf(memory, nowMs);
  if (ceiling === undefined) return undefined;
  const known = stored.memory?.ceiling;
  if (known !== undefined && ceiling > known) return 'now';
  const sinceMs = nowMs - stored.atMs;
  const isSteady = sinceMs >= STEADY_MS || sinceMs < 0; // the clock stepped back
  return isSteady && ceiling < Math.min(replicas, known ?? replicas) ? 'soon' : undefined;
}

/** Returns the highest recent recommendation, or undefined if there is none. */
function ceilingOf({ recommendations }: ScaleMemory, nowMs: number): number | undefined {
  let most: number | undefined;
  for (const { atMs, replicas } of recommendations) {
    if (nowMs - atMs < STEADY_MS) most = Math.max(most ?? 0, replicas);
  }
  return most;
}
