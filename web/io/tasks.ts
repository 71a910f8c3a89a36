import type { TaskPage, TaskQuery, TaskRow } from '../../shared/dashboard/tasks.ts';
import type { TaskPageJson, TaskSummaryJson } from '../../shared/docker/api/extensions.ts';
import type { TaskJson } from '../../shared/docker/api/swarm.ts';
import { taskOf } from '../model.ts';
import { filtersQuery, get } from './api.ts';

/** Returns the tasks of one service or node, or the task with an id. */
export async function fetchTasks(
  by: 'service' | 'node' | 'id',
  id: string,
  signal: AbortSignal,
): Promise<readonly TaskRow[]> {
  return (await get<TaskJson[]>(`tasks?${filtersQuery({ [by]: [id] })}`, signal)).map(taskOf);
}

export function fetchTaskSummary(signal: AbortSignal): Promise<TaskSummaryJson> {
  return get('cluster/task-summary', signal);
}

export async function fetchTaskPage(query: TaskQuery, signal: AbortSignal): Promise<TaskPage> {
  const { search, filter, offset, limit } = query;
  const params = new URLSearchParams({ search, filter, offset: `${offset}`, limit: `${limit}` });
  const page = await get<TaskPageJson>(`cluster/task-page?${params}`, signal);
  const counts = { all: page.All, bad: page.Bad, busy: page.Busy };
  return { counts, rows: page.Tasks.map(taskOf) };
}
