import type { TaskSummaryJson } from '../../../../shared/docker/api/extensions.ts';
import { type Call, HttpError, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { tasksJson } from './tasks.ts';

type Deps = Pick<EngineDeps, 'access'>;

const DEFAULT_PAGE_TASKS = 100;

/** Routes that Docker does not have. The dashboard uses them instead of listing all tasks. */
export function taskOverviewRoutes(deps: Deps): Route[] {
  return [
    ['GET /cluster/task-summary', (call) => summary(deps, call)],
    ['GET /cluster/task-page', (call) => page(deps, call)],
  ];
}

async function summary(deps: Deps, call: Call): Promise<Reply> {
  const control = deps.access.control(call.caller);
  const { nodes, problems, nodesVersion } = await control.taskSummary(call.signal);
  return json({
    Nodes: nodes.map(({ nodeId, tasks, nanoCpus, memoryBytes }) => ({
      NodeID: nodeId,
      Tasks: tasks,
      NanoCPUs: nanoCpus,
      MemoryBytes: memoryBytes,
    })),
    Problems: problems.map(({ serviceId, reason }) => ({ ServiceID: serviceId, Reason: reason })),
    NodesVersion: nodesVersion,
  } satisfies TaskSummaryJson);
}

async function page(deps: Deps, call: Call): Promise<Reply> {
  const request = {
    search: call.query.get('search') ?? '',
    filter: call.query.get('filter') ?? 'all',
    offset: countIn(call, 'offset') ?? 0,
    limit: countIn(call, 'limit') ?? DEFAULT_PAGE_TASKS,
  };
  const control = deps.access.control(call.caller);
  const { all, bad, busy, tasks } = await control.taskPage(request, call.signal);
  return json({ All: all, Bad: bad, Busy: busy, Tasks: await tasksJson(deps, tasks, call) });
}

function countIn({ query }: Call, name: string): number | undefined {
  const raw = query.get(name);
  if (raw === null) return undefined;
  if (/^\d{1,9}$/.test(raw)) return Number(raw);
  throw new HttpError(400, `invalid ${name} "${raw}": expected a whole number of at most 9 digits`);
}
