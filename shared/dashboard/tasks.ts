// The dashboard's view of tasks. The manager computes the summary and the pages, so that the browser does not download
// all tasks.

import type { TaskSummaryJson } from '../docker/api/extensions.ts';
import { conditionOf, isEnded, type TaskCondition } from '../model/replica/task.ts';
import { ONE_OFF_STEP, stepName } from '../model/service/one-off.ts';
import { plainError } from '../reasons/plain-error.ts';

/** The health of an object. `bad` needs attention, and `busy` is still converging to the desired state. */
export type Level = 'ok' | 'busy' | 'bad' | 'off';

/** The task fields that the dashboard uses. */
export type TaskRow = Readonly<{
  id: string;
  serviceId: string;
  nodeId: string;
  slot: number;
  /** The number of the `pre_start` step that the task runs. A step has no slot. */
  step?: number | undefined;
  state: string;
  isWanted: boolean;
  /** The reason why the task failed or is pending. */
  reason: string;
  /** True if the scheduler has found no node for the task. Only the browser sets it. */
  isUnplaced?: boolean;
  atMs: number;
  nanoCpus: number;
  memoryBytes: number;
  /** Empty until the task has a container. */
  containerId: string;
}>;

export const TASK_FILTERS = ['all', 'bad', 'busy'] as const;
export type TaskFilter = (typeof TASK_FILTERS)[number];

export type TaskQuery = Readonly<{
  /** Text to find in the task's name, node name or state, ignoring case. */
  search: string;
  filter: TaskFilter;
  offset: number;
  limit: number;
}>;

export type TaskPage = Readonly<{
  /** Number of tasks that match the search, for each filter. */
  counts: Readonly<Record<TaskFilter, number>>;
  rows: readonly TaskRow[];
}>;

/** Returns the name of a service or node. */
export type NameOf = (id: string) => string | undefined;

const UNKNOWN = 'unknown';
const LEVELS: Readonly<Record<TaskCondition, Level>> = {
  pending: 'busy',
  starting: 'busy',
  running: 'ok',
  ready: 'ok',
  'node-down': 'bad',
  stopping: 'off',
  stopped: 'off',
  completed: 'off',
  failed: 'bad',
  orphaned: 'bad',
};

/** Reports whether a state, by Docker's name for it, is final and was not intended. */
function isFault(state: string): boolean {
  return LEVELS[conditionOf({ state, isWanted: false })] === 'bad';
}

/** Returns a task's error, or else its status message if that explains why the task is not running. */
export function reasonOf(state: string, error = '', message = ''): string {
  return plainError(error) || (state === 'pending' || isFault(state) ? message : '');
}

/** Returns a task as it is shown. A task on a down node keeps the state that the node last reported, which is outdated. */
export function observedTask(task: TaskRow, isNodeDown: boolean): TaskRow {
  if (!isNodeDown || isEnded(task.state)) return task;
  return { ...task, state: UNKNOWN, reason: `the node is down, and last reported "${task.state}"` };
}

export function taskLevel({ state, isWanted }: TaskRow): Level {
  return LEVELS[conditionOf({ state, isWanted, isNodeDown: state === UNKNOWN })];
}

/** Returns `service.slot`. Tasks of a global service have no slot and are distinguished by their node. */
export function rowName(task: TaskRow, nameOf: NameOf): string {
  const service = nameOf(task.serviceId) ?? task.id.slice(0, 12);
  const slot = slotLabel(task);
  return slot === '' ? service : `${service}.${slot}`;
}

/** Returns what distinguishes a task within its service, such as `2` or `pre-start-1`. Empty for a global service. */
function slotLabel({ slot, step }: TaskRow): string {
  return step === undefined ? String(slot || '') : stepName(step);
}

/** Sums the active tasks of each node, and explains the missing replicas of the services that `isShort` selects. */
export function summarizeTasks(
  tasks: Iterable<TaskRow>,
  isShort: (serviceId: string) => boolean = () => true,
): Omit<TaskSummaryJson, 'NodesVersion'> {
  const nodes = new Map<string, { Tasks: number; NanoCPUs: number; MemoryBytes: number }>();
  const explained: TaskRow[] = [];
  for (const task of tasks) {
    if (task.reason !== '' && task.step !== ONE_OFF_STEP) explained.push(task);
    if (task.nodeId === '' || isEnded(task.state)) continue;
    let node = nodes.get(task.nodeId);
    if (node === undefined) {
      node = { Tasks: 0, NanoCPUs: 0, MemoryBytes: 0 };
      nodes.set(task.nodeId, node);
    }
    node.Tasks += 1;
    node.NanoCPUs += task.nanoCpus;
    node.MemoryBytes += task.memoryBytes;
  }
  return {
    Nodes: Array.from(nodes, ([NodeID, usage]) => ({ NodeID, ...usage })),
    Problems: [...Map.groupBy(explained, ({ serviceId }) => serviceId)]
      .filter(([serviceId]) => isShort(serviceId))
      .map(([ServiceID, own]) => ({ ServiceID, Reason: unavailableReason(own) }))
      .filter(({ Reason }) => Reason !== ''),
  };
}

/** Explains missing replicas with the most common reason among pending tasks, or else with the latest failure of a replica. */
function unavailableReason(tasks: readonly TaskRow[]): string {
  const waiting = tasks.filter(({ state, isWanted }) => isWanted && state === 'pending');
  const counts = [...Map.groupBy(waiting, ({ reason }) => reason)];
  const [mostCommon] = counts.sort(([, a], [, b]) => b.length - a.length);
  if (mostCommon !== undefined) return `${mostCommon[1].length} pending: ${mostCommon[0]}`;
  const [last] = tasks
    .filter(({ state, step }) => step === undefined && isFault(state))
    .sort(byAge);
  return last === undefined ? '' : `last task ${last.state}: ${last.reason}`;
}

/** Returns the rows of the task table that the query selects, in the order of `sortedTasks`. */
export function taskPage(tasks: Iterable<TaskRow>, nameOf: NameOf, query: TaskQuery): TaskPage {
  const { filter, offset, limit } = query;
  const search = query.search.toLowerCase();
  const has = (text = '') => text.toLowerCase().includes(search);
  const counts = { all: 0, bad: 0, busy: 0 };
  const found: TaskRow[] = [];
  for (const task of tasks) {
    const isMatch =
      search === '' || has(task.state) || has(nameOf(task.nodeId)) || has(rowName(task, nameOf));
    if (!isMatch) continue;
    const level = taskLevel(task);
    counts.all += 1;
    if (level === 'bad' || level === 'busy') counts[level] += 1;
    if (filter === 'all' || filter === level) found.push(task);
  }
  return { counts, rows: sortedTasks(found, nameOf, offset, limit) };
}

let collator: Intl.Collator | undefined;

/** Compares names so that `web9` comes before `web10`. */
export function compareNames(a: string, b: string): number {
  collator ??= new Intl.Collator('en', { numeric: true });
  return collator.compare(a, b);
}

/**
 * Sorts tasks. Tasks that should be running come first, by service and slot. The others follow, newest first. With
 * `offset` and `limit`, only the services in that range are sorted.
 */
export function sortedTasks(
  tasks: readonly TaskRow[],
  nameOf: NameOf,
  offset = 0,
  limit = Infinity,
): TaskRow[] {
  const groups = Map.groupBy(tasks, ({ isWanted, serviceId }) => (isWanted ? serviceId : null));
  const services = [...groups]
    .flatMap(([id, own]) => (id === null ? [] : [{ id, name: nameOf(id) ?? id, own }]))
    .sort((a, b) => compareNames(a.name, b.name) || byId(a, b));
  const sections = [
    ...services.map(({ own }) => ({ own, order: bySlot })),
    { own: groups.get(null) ?? [], order: byAge },
  ];
  let start = 0;
  return sections.flatMap(({ own, order }) => {
    const [from, to] = [offset - start, offset + limit - start];
    start += own.length;
    return from >= own.length || to <= 0 ? [] : own.sort(order).slice(Math.max(0, from), to);
  });
}

// Ties are broken by id, so that consecutive pages agree on the order.
const byId = (a: { id: string }, b: { id: string }) => (a.id < b.id ? -1 : 1);
const bySlot = (a: TaskRow, b: TaskRow) => a.slot - b.slot || byId(a, b);
const byAge = (a: TaskRow, b: TaskRow) => b.atMs - a.atMs || byId(a, b);
