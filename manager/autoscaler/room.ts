import type { ScaleMemory } from '../../shared/gen/shoal/v1/autoscale.ts';
import type { Limits } from './limits.ts';
import type { ReplicaTarget } from './target.ts';
import type { DecisionInput } from './types.ts';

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

/** Returns the part of the scaling history from which node autoscaling learns of the tasks that have no room. */
export function shortageMemory(
  { shortage }: ScaleMemory,
  tasks: number,
  nowMs: number,
): Pick<ScaleMemory, 'shortage'> | undefined {
  if (tasks === 0) return undefined;
  return { shortage: { tasks, sinceMs: Math.min(nowMs, shortage?.sinceMs ?? nowMs) } };
}

export function hasShortageChanged(stored: ScaleMemory | undefined, now: ScaleMemory): boolean {
  const counts = [stored?.shortage?.tasks ?? 0, now.shortage?.tasks ?? 0];
  return Math.max(...counts) > STORED_PRECISION * Math.min(...counts);
}
