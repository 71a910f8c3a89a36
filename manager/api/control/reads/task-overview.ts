import {
  observedTask,
  reasonOf,
  summarizeTasks,
  TASK_FILTERS,
  type TaskRow,
  taskPage,
} from '../../../../shared/dashboard/tasks.ts';
import type {
  GetTaskPageRequest,
  GetTaskPageResponse,
  GetTaskSummaryResponse,
} from '../../../../shared/gen/shoal/v1/control.ts';
import { type Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { shownSlot } from '../../../../shared/model/jobs/jobs.ts';
import { isEnded } from '../../../../shared/model/replica/task.ts';
import { shownDesiredState } from '../../../../shared/model/service/shown-state.ts';
import { taskStateName } from '../../../../shared/model/service/task-state.ts';
import { invalid } from '../../../model/errors.ts';
import { isDown } from '../../../model/nodes/node-state.ts';
import { toStoreObject } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';
import { countTasks, isListed, type VisibilityFilter } from './list.ts';
import { redactTask } from './redact.ts';

const MAX_PAGE_TASKS = 500;

/** Returns the task counts and reservations of each node, and the reasons why services lack replicas. */
export function taskSummaryOf(
  view: ReadView,
  isVisible?: VisibilityFilter,
): GetTaskSummaryResponse {
  const isShort = (id: string) => {
    const service = view.get('service', id);
    const counts = service && countTasks(view, service);
    return counts !== undefined && counts.runningTasks < counts.desiredTasks;
  };
  const { Nodes, Problems } = summarizeTasks(rowsOf(view, isVisible), isShort);
  let newest = 0;
  for (const { meta } of view.all('node')) newest = Math.max(newest, meta?.version ?? 0);
  return {
    nodes: Nodes.map(({ NodeID, Tasks, NanoCPUs, MemoryBytes }) => ({
      nodeId: NodeID,
      tasks: Tasks,
      nanoCpus: NanoCPUs,
      memoryBytes: MemoryBytes,
    })),
    problems: Problems.map(({ ServiceID, Reason }) => ({ serviceId: ServiceID, reason: Reason })),
    // A removal changes the count, and every other change raises the newest version.
    nodesVersion: `${newest}-${view.count('node')}`,
  };
}

/** Returns one page of the dashboard's task table. Throws ShoalError `invalid-argument`. */
export function taskPageOf(
  view: ReadView,
  request: GetTaskPageRequest,
  isVisible?: VisibilityFilter,
): GetTaskPageResponse {
  const filter = TASK_FILTERS.find((name) => name === request.filter);
  if (filter === undefined) {
    throw invalid(`invalid filter '${request.filter}': expected ${TASK_FILTERS.join(', ')}`);
  }
  if (request.limit > MAX_PAGE_TASKS) {
    throw invalid(`invalid limit ${request.limit}: a page has at most ${MAX_PAGE_TASKS} tasks`);
  }
  const nameOf = (id: string) =>
    view.get('service', id)?.spec?.name ?? view.get('node', id)?.description?.hostname;
  const down = new Set([...view.all('node')].filter(isDown).map(({ id }) => id));
  const observed = rowsOf(view, isVisible).map((row) => observedTask(row, down.has(row.nodeId)));
  const { counts, rows } = taskPage(observed, nameOf, { ...request, filter });
  const tasks = rows.flatMap(({ id }) => view.get('task', id) ?? []);
  return { ...counts, tasks: tasks.map(redactTask) };
}

/** Yields the tasks that a list without filters would return. */
function* rowsOf(view: ReadView, isVisible: VisibilityFilter | undefined): Generator<TaskRow> {
  for (const group of view.taskGroups()) {
    for (const task of group.tasks.values()) {
      if (!isListed(view, task)) continue;
      if (isVisible === undefined || isVisible(toStoreObject('task', task))) yield rowOf(task);
    }
  }
}

function rowOf(task: Task): TaskRow {
  const { status } = task;
  const state = taskStateName(status?.state ?? TaskState.NEW);
  const reserved = task.spec?.resources?.reservations;
  return {
    id: task.id,
    serviceId: task.serviceId,
    nodeId: task.nodeId,
    slot: task.slot > 0 && !task.preStart ? shownSlot(task) : 0,
    step: task.preStart?.step,
    state,
    isWanted: !isEnded(taskStateName(shownDesiredState(task))),
    reason: reasonOf(state, status?.err || task.stopReason, status?.message),
    atMs: status?.atMs ?? 0,
    nanoCpus: reserved?.nanoCpus ?? 0,
    memoryBytes: reserved?.memoryBytes ?? 0,
    containerId: status?.container?.containerId ?? '',
  };
}
