import { useEffect, useState } from 'preact/hooks';
import type { TaskRow } from '../../shared/dashboard/tasks.ts';
import { watchValue } from '../io/feeds.ts';
import { fetchTasks } from '../io/tasks.ts';

/** Polls the tasks of one service or node, or the task with an id. Returns undefined until they are loaded. */
export function useTasks(
  by: 'service' | 'node' | 'id',
  id: string,
): readonly TaskRow[] | undefined {
  const [tasks, setTasks] = useState<readonly TaskRow[]>();
  useEffect(() => {
    const stop = new AbortController();
    watchValue(() => fetchTasks(by, id, stop.signal), setTasks, stop.signal);
    return () => stop.abort();
  }, [by, id]);
  return tasks;
}
