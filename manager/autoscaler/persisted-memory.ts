import type { ScaleMemory } from '../../shared/gen/shoal/v1/autoscale.ts';
import { hasOverloadChanged } from './overload.ts';
import { haveQueuesChanged } from './queues.ts';
import { hasShortageChanged } from './room.ts';
import { shouldPersistCapacity } from './trial/state.ts';

// Replica recommendations are computed every second but stored only with a decision, so a new leader lacks the latest
// recommendations. The stored scaling history therefore holds a ceiling, which is an upper bound on the unstored
// recommendations. The leader writes the history again before it recommends more than the ceiling. A stabilization
// window can then expire despite frequent leader changes, and a steady load causes no writes.

/**
 * The stored ceiling is the highest recommendation within this period. The period is also the minimum interval between
 * writes that lower the ceiling.
 */
const STEADY_MS = 30_000;

/**
 * Returns the scaling history to store for a service. It includes the ceiling (the highest recent recommendation) if
 * the ceiling is below `replicas`.
 */
export function persistedMemory(memory: ScaleMemory, replicas: number, nowMs: number): ScaleMemory {
  const ceiling = ceilingOf(memory, nowMs);
  return ceiling !== undefined && ceiling < replicas ? { ...memory, ceiling } : memory;
}

/**
 * Decides whether to store the scaling history although there is no decision to record. The stored history has a
 * ceiling, which is an upper bound on recent replica recommendations. Returns `now` if recommendations exceed the
 * ceiling, and `soon` if the ceiling can be lowered. `stored.atMs` is the time of the last write, or 0 if there was
 * none.
 */
export function shouldPersistMemory(
  stored: Readonly<{ memory: ScaleMemory | undefined; atMs: number }>,
  memory: ScaleMemory,
  replicas: number,
  nowMs: number,
): 'now' | 'soon' | undefined {
  if (shouldPersistCapacity(stored.memory, memory)) return 'now';
  if (haveQueuesChanged(stored.memory, memory)) return 'now';
  if (hasOverloadChanged(stored.memory, memory) || hasShortageChanged(stored.memory, memory))
    return 'now';
  const ceiling = ceilingOf(memory, nowMs);
  if (ceiling === undefined) return undefined;
  const known = stored.memory?.ceiling;
  if (known !== undefined && ceiling > known) return 'now';
  const sinceMs = nowMs - stored.atMs;
  const isSteady = sinceMs >= STEADY_MS || sinceMs < 0; // negative if the wall clock stepped back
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
