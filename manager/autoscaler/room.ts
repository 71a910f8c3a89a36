import type { ScaleMemory } from '../../shared/gen/shoal/v1/autoscale.ts';
import type { Limits } from './limits.ts';
import { END_AFTER_MS } from './overload.ts';
import type { ReplicaTarget } from './target.ts';
import type { DecisionInput, Read } from './types.ts';

/** The stored shortage is replaced when it has changed by this factor. */
const STORED_PRECISION = 1.5;

/** Limits a scale-up to the tasks that have room. The first task and the minimum are added regardless. */
export function withinRoom(
  target: ReplicaTarget,
  { room, replicas }: DecisionInput,
  { min }: Limits,
): ReplicaTarget {
  const to = Math.max(replicas, min, 1, room?.replicas ?? Infinity);
  if (room === undefined || target.to <= to) return target;
  const outcome = to > replicas ? `scaled to ${to}` : `kept at ${to}`;
  const message = `${outcome}, because no node has room for more tasks (${room.obstacle}): ${target.message}`;
  return { ...target, to, reason: 'no-room', message };
}

type Outcome = Readonly<{
  /** The number of tasks that were not added for lack of room. */
  tasks: number;
  /** True if the service lacks CPU time, and a task would get to a new node. */
  needsIdleCpu: boolean;
  input: DecisionInput;
  reads: readonly Read[];
  /** True if the decision changes the replica count. */
  changes: boolean;
  nowMs: number;
}>;

/** Returns the part of the scaling history that the problem `service-overloaded` and node autoscaling read. */
export function shortageMemory(
  { shortage: known }: ScaleMemory,
  { tasks: withoutRoom, needsIdleCpu, input, reads, changes, nowMs }: Outcome,
): Pick<ScaleMemory, 'shortage'> | undefined {
  const tasks = withoutRoom || Number(needsIdleCpu);
  if (known !== undefined && tasks < known.tasks && !changes) {
    // A new leader has no measurements at first.
    if (input.replicas > 0 && reads.every(({ state }) => state !== 'ok'))
      return { shortage: { ...known, atMs: nowMs } };
    if (Math.abs(nowMs - known.atMs) < END_AFTER_MS) return { shortage: known };
  }
  if (tasks === 0) return undefined;
  const sinceMs = Math.min(nowMs, known?.sinceMs ?? nowMs);
  if (withoutRoom === 0)
    return {
      shortage: { tasks, sinceMs, atMs: nowMs, obstacle: 'no node has idle CPU', needsIdleCpu },
    };
  return { shortage: { tasks, sinceMs, atMs: nowMs, obstacle: input.room?.obstacle ?? '' } };
}

export function hasShortageChanged(stored: ScaleMemory | undefined, now: ScaleMemory): boolean {
  const counts = [stored?.shortage?.tasks ?? 0, now.shortage?.tasks ?? 0];
  if (stored?.shortage?.obstacle !== now.shortage?.obstacle) return true;
  return Math.max(...counts) > STORED_PRECISION * Math.min(...counts);
}
