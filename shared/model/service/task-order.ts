import type { Task } from '../../gen/shoal/v1/objects.ts';

/** Sorts the tasks of one slot, newest first. Creation times order the tasks with the same sequence number. */
export function newestFirst(a: Task, b: Task): number {
  const bySequence = (b.sequence ?? 0) - (a.sequence ?? 0);
  const byTime = (b.meta?.createdAtMs ?? 0) - (a.meta?.createdAtMs ?? 0);
  return bySequence || byTime || (a.id < b.id ? -1 : 1);
}
