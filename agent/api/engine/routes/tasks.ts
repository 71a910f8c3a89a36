import type { ListRequest } from '../../../../shared/gen/shoal/v1/control.ts';
import type { Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { type Call, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import { idForFilter } from '../control-access.ts';
import type { EngineDeps } from '../deps.ts';
import { taskJson, taskState } from '../json/task.ts';
import { jsonList } from '../lists/json-list.ts';
import { sharedCache } from '../lists/shared-cache.ts';
import { networkIdsOf, TaskTexts } from '../lists/task-texts.ts';
import { booleanIn, type Filters, parseFilters, valuesIn, wordsIn } from '../query/filters.ts';
import type { ControlClient } from '../types.ts';

type Deps = Pick<EngineDeps, 'access'>;

/** `_up-to-date` is undocumented. The CLI uses it to poll while a service converges. */
const TASK_FILTERS = [
  'id',
  'name',
  'service',
  'node',
  'label',
  'desired-state',
  'runtime',
  '_up-to-date',
];

/** The `desired-state` filter accepts every task state, although only a few can be desired states. */
const STATES = [
  ...['new', 'pending', 'assigned', 'accepted', 'preparing', 'ready', 'starting', 'running'],
  ...['complete', 'shutdown', 'failed', 'rejected', 'remove', 'orphaned'],
];

export function taskRoutes(deps: Deps): Route[] {
  const cacheOf = sharedCache(() => new TaskTexts());
  return [
    ['GET /tasks', (call) => list(deps, cacheOf(call.caller), call)],
    [
      'GET /tasks/{id}',
      async (call) => {
        const control = deps.access.control(call.caller, call.reads);
        const task = await control.get('task', call.params.id ?? '', call.signal);
        const [shown] = await tasksJson(deps, [task], call);
        return json(shown);
      },
    ],
  ];
}

async function list(deps: Deps, texts: TaskTexts, call: Call): Promise<Reply> {
  const filters = parseFilters(call.query, TASK_FILTERS);
  const control = deps.access.control(call.caller, call.reads);
  const runtimes = valuesIn(filters, 'runtime');
  if (runtimes.length > 0 && !runtimes.includes('container')) return json([]);
  const request = await taskListRequest(filters, control);
  const render = texts.renderer((ids, attachments) =>
    deps.access.networks(ids, attachments, call.caller, call.reads),
  );
  return jsonList(control.listParts('task', request, call.signal), render);
}

export async function taskListRequest(
  filters: Filters,
  control: ControlClient,
): Promise<Partial<ListRequest>> {
  const [serviceIds, nodeIds] = await Promise.all([
    Promise.all(valuesIn(filters, 'service').map((name) => idForFilter(control, 'service', name))),
    Promise.all(valuesIn(filters, 'node').map((name) => idForFilter(control, 'node', name))),
  ]);
  return {
    ids: valuesIn(filters, 'id'),
    names: valuesIn(filters, 'name'),
    labels: valuesIn(filters, 'label'),
    serviceIds,
    nodeIds,
    desiredStates: wordsIn(filters, 'desired-state', STATES).map((word) =>
      taskState.decode(word, 'filter desired-state'),
    ),
    upToDate: booleanIn(filters, '_up-to-date') ?? false,
  };
}

export async function tasksJson(
  deps: Deps,
  tasks: readonly Task[],
  { caller, reads }: Pick<Call, 'caller' | 'reads'>,
) {
  const ids = new Set(tasks.flatMap(networkIdsOf));
  const attachments = tasks.flatMap(({ networks }) => networks);
  const networkOf = await deps.access.networks(ids, attachments, caller, reads);
  return tasks.map((task) => taskJson(task, networkOf));
}
