import type { LogWarningJson } from '../../../shared/docker/api/merged-log.ts';
import type { Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../shared/labels/names.ts';
import { isOneOff } from '../../../shared/model/service/one-off.ts';
import { type Call, HttpError, type Reply } from '../http/http.ts';
import type { Route } from '../http/router.ts';
import {
  currentService,
  type MergedRouteDeps,
  mergedLogReply,
} from '../log-search/merged-route.ts';
import { type NodeEndpoint, type NodeLog, nodeLogRoutes } from '../log-search/node-route.ts';
import { entryMask, OMITTED_LINES } from './masking.ts';
import { type Grep, parseTaskLogQuery, type TaskLogQuery, taskLogQueryJson } from './query.ts';
import { type TaskLogRecord, taskLogKind } from './records.ts';

export interface NodeTaskLogs extends NodeLog<TaskLogQuery, TaskLogRecord> {
  /** Returns the reason why a pattern is invalid, if it is. */
  patternProblem(grep: Grep, signal: AbortSignal): Promise<string | undefined>;
}

type Deps = MergedRouteDeps & Readonly<{ taskLogs: NodeTaskLogs }>;

const ENDPOINT: NodeEndpoint<TaskLogQuery> = { path: '/task-logs', query: taskLogQueryJson };
/** Version 0.7.0 sends the searches with `exclude` to this path. */
const EXCLUDING_ENDPOINT: NodeEndpoint<TaskLogQuery> = {
  ...ENDPOINT,
  path: '/task-logs/excluding',
};
const ONLY_KEPT = 'searching only the logs of ended tasks';

/** Returns the route that clients call on a manager. */
export function taskLogRoutes(deps: Deps): Route[] {
  return [['GET /logs', (call) => logs(deps, call)]];
}

/** Returns the routes that managers call on this node. */
export function nodeTaskLogRoutes(logs: NodeTaskLogs): Route[] {
  return [ENDPOINT, EXCLUDING_ENDPOINT].flatMap((endpoint) => nodeLogRoutes(endpoint, logs));
}

async function logs(deps: Deps, call: Call): Promise<Reply> {
  const query = parseTaskLogQuery(call.query, deps.clock.now());
  const isFiltered = query.grep !== undefined;
  let shown = entryMask([], isFiltered);
  return mergedLogReply(deps, call, {
    kind: taskLogKind((entry) => shown(entry)),
    endpoint: query.grep?.exclude === undefined ? ENDPOINT : EXCLUDING_ENDPOINT,
    local: deps.taskLogs,
    query,
    nodes: call.query.getAll('node'),
    // Any node can have the log of a task that the managers no longer list.
    isRequired: () => true,
    scopeOf({ isUnscoped, serviceIds, hiddenServiceIds, scope, masked }) {
      shown = entryMask(masked, isFiltered);
      const limits = { readable: serviceIds, hidden: hiddenServiceIds, limits: scope };
      return {
        access: isUnscoped ? undefined : limits,
        // An omitted line must not count towards the tail of a node.
        ...(isFiltered && masked.length > 0 && query.tail !== 0 && { tail: undefined }),
      };
    },
    async check({ masked }) {
      if (query.grep !== undefined) await checkPatterns(deps, call, query.grep);
      const checkOwners = query.services.length > 0 ? checkServices : checkStack;
      return [
        ...(await checkOwners(deps, call, query)),
        ...(await checkTasks(deps, call, query)),
        ...(isFiltered && masked.length > 0 ? [{ Warning: OMITTED_LINES }] : []),
      ];
    },
    hasHeartbeats: true,
  });
}

async function checkPatterns(
  { taskLogs }: Deps,
  call: Call,
  { exclude = '', ...grep }: Grep,
): Promise<void> {
  for (const [name, pattern] of Object.entries({ grep: grep.pattern, exclude })) {
    const problem = await taskLogs.patternProblem({ ...grep, pattern }, call.signal);
    if (problem !== undefined) throw new HttpError(400, `invalid value for "${name}": ${problem}`);
  }
}

async function checkServices(
  deps: Deps,
  call: Call,
  { services }: TaskLogQuery,
): Promise<LogWarningJson[]> {
  const warnings: LogWarningJson[] = [];
  for (const name of services) {
    const service = await currentService(deps, call, name);
    if (service !== undefined) warnings.push(...checkDriver(service));
    else warnings.push({ Warning: `service ${name} not found: ${ONLY_KEPT}`, NotFound: true });
  }
  return warnings;
}

async function checkStack(
  { access }: Deps,
  call: Call,
  { stack }: TaskLogQuery,
): Promise<LogWarningJson[]> {
  if (stack === '') return [];
  const request = { labels: [`${STACK_LABEL}=${stack}`] };
  const { objects } = await access.control(call.caller).list('service', request, call.signal);
  if (objects.length > 0) return objects.flatMap(checkDriver);
  return [{ Warning: `stack ${stack} not found: ${ONLY_KEPT}`, NotFound: true }];
}

async function checkTasks(
  { access }: Deps,
  call: Call,
  { tasks }: TaskLogQuery,
): Promise<LogWarningJson[]> {
  if (tasks.length === 0) return [];
  const { objects } = await access.control(call.caller).list('task', { ids: tasks }, call.signal);
  return tasks.flatMap((prefix): LogWarningJson[] => {
    const found = objects.filter(({ id }) => id.startsWith(prefix));
    if (found.length === 0)
      return [{ Warning: `task ${prefix} not found: ${ONLY_KEPT}`, NotFound: true }];
    return found.filter(isOneOff).map(({ id }) => ({
      Warning: `task ${id} has no log, because only the client of "shoal run" receives its output`,
    }));
  });
}

function checkDriver({ spec }: Service): LogWarningJson[] {
  if (spec?.task?.logDriver?.name !== 'none') return [];
  return [
    { Warning: `service ${spec.name} discards its output, because its log driver is "none"` },
  ];
}
