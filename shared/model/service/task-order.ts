import type { Task } from '../../gen/shoal/v1/objects.ts';

/** Sorts the tasks of one slot, newest first. The runs of one task have the same sequence number. */
export function newestFirst(a: Task, b: Task): number {
  const bySequence = (b.sequence ?? 0) - (a.sequence ?? 0);
  const byRun = (b.status?.restarts ?? 0) - (a.status?.restarts ?? 0);
  const byTime = (b.meta?.createdAtMs ?? 0) - (a.meta?.createdAtMs ?? 0);
  return bySequence || byRun || byTime || (a.id < b.id ? -1 : 1);
}
