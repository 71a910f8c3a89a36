import {
  type NameOf,
  summarizeTasks,
  type TaskPage,
  type TaskQuery,
  type TaskRow,
  taskPage,
} from '../../shared/dashboard/tasks.ts';
import type { TaskPageJson, TaskSummaryJson } from '../../shared/docker/api/extensions.ts';
import type { TaskJson } from '../../shared/docker/api/swarm.ts';
import { taskOf } from '../model.ts';
import { ApiError, filtersQuery, get } from './api.ts';

/** Returns the tasks of one service or node, or the task with an id. */
export function fetchTasks(by: 'service' | 'node' | 'id', id: string, signal: AbortSignal) {
  return rowsAt(`tasks?${filtersQuery({ [by]: [id] })}`, signal);
}

export async function fetchTaskSummary(signal: AbortSignal): Promise<TaskSummaryJson> {
  try {
    return await get<TaskSummaryJson>('cluster/task-summary', signal);
  } catch (error) {
    if (!isFromOlderDaemon(error)) throw error;
    return summarizeTasks(await rowsAt('tasks', signal));
  }
}

export async function fetchTaskPage(
  query: TaskQuery,
  nameOf: NameOf,
  signal: AbortSignal,
): Promise<TaskPage> {
  const { search, filter, offset, limit } = query;
  const params = new URLSearchParams({ search, filter, offset: `${offset}`, limit: `${limit}` });
  try {
    const page = await get<TaskPageJson>(`cluster/task-page?${params}`, signal);
    const counts = { all: page.All, bad: page.Bad, busy: page.Busy };
    return { counts, rows: page.Tasks.map(taskOf) };
  } catch (error) {
    if (!isFromOlderDaemon(error)) throw error;
    return taskPage(await rowsAt('tasks', signal), nameOf, query);
  }
}

async function rowsAt(path: string, signal: AbortSignal): Promise<readonly TaskRow[]> {
  return (await get<TaskJson[]>(path, signal)).map(taskOf);
}

/** Reports whether shoald lacks the route (404), or its manager lacks the method (501). */
function isFromOlderDaemon(error: unknown): boolean {
  return error instanceof ApiError && (error.status === 404 || error.status === 501);
}
