import type { AccessEntryJson } from '../../../shared/docker/api/access-log.ts';
import type { LogWarningJson } from '../../../shared/docker/api/merged-log.ts';
import type { Call, Reply } from '../http/http.ts';
import type { Route } from '../http/router.ts';
import type { LogKind } from '../log-search/cluster-reader.ts';
import {
  currentService,
  type MergedRouteDeps,
  mergedLogReply,
} from '../log-search/merged-route.ts';
import { type NodeEndpoint, type NodeLog, nodeLogRoutes } from '../log-search/node-route.ts';
import { type AccessQuery, accessQueryJson, entryFilter, parseAccessQuery } from './query.ts';
import { type AccessRecord, type DropRecord, isDrop } from './records.ts';

export type NodeAccessLog = NodeLog<AccessQuery, AccessRecord>;

type Deps = MergedRouteDeps & Readonly<{ accessLog: NodeAccessLog }>;

const IS_OFF =
  'the access log is off: an administrator can turn it on with "shoal route proxy update --access-log yes"';

export const ACCESS_LOG_ENDPOINT: NodeEndpoint<AccessQuery> = {
  path: '/access-log',
  query: accessQueryJson,
};

export const ACCESS_LOG_KIND: LogKind<AccessQuery, AccessRecord, AccessEntryJson> = {
  subject: 'the access log',
  verb: 'is',
  // Times are unique on a node, so a reader can continue after any record.
  decoder:
    ({ name }) =>
    (record) =>
      isDrop(record)
        ? { readUntil: record.Time, warning: { Warning: dropText(name, record) } }
        : { readUntil: record.Time, entry: { ...record, Node: name } },
  scopeFilter: ({ serviceIds }) => entryFilter({ filters: {}, serviceIds }),
  bytesOf: () => 800,
};

/** Returns the route that clients call on a manager. */
export function accessLogRoutes(deps: Deps): Route[] {
  return [['GET /routes/logs', (call) => logs(deps, call)]];
}

/** Returns the route that managers call on this node. */
export function nodeAccessLogRoutes(log: NodeAccessLog): Route[] {
  return nodeLogRoutes(ACCESS_LOG_ENDPOINT, log);
}

async function logs(deps: Deps, call: Call): Promise<Reply> {
  const query = parseAccessQuery(call.query, deps.clock.now());
  return mergedLogReply(deps, call, {
    kind: ACCESS_LOG_KIND,
    endpoint: ACCESS_LOG_ENDPOINT,
    local: deps.accessLog,
    query,
    nodes: query.filters.node ?? [],
    // Other nodes can have entries from the past.
    isRequired: ({ isProxy }) => isProxy,
    scopeOf: ({ isUnscoped, serviceIds }) => ({ serviceIds: isUnscoped ? undefined : serviceIds }),
    check: async ({ enabled }) => [
      ...(enabled ? [] : [{ Warning: IS_OFF }]),
      ...(await checkServices(deps, call, query)),
    ],
    // Released clients reject empty lines.
    hasHeartbeats: false,
  });
}

/** Throws if a filter names a service outside the caller's scope. The log of a removed service can still exist. */
async function checkServices(
  deps: Deps,
  call: Call,
  { filters }: AccessQuery,
): Promise<LogWarningJson[]> {
  const warnings: LogWarningJson[] = [];
  for (const name of filters.service ?? []) {
    if ((await currentService(deps, call, name)) === undefined) {
      warnings.push({ Warning: `no current service has the name or full ID ${name}` });
    }
  }
  return warnings;
}

function dropText(node: string, { Dropped, Time }: DropRecord): string {
  return Dropped === 0
    ? `node ${node} removed lines of its access log before they were read`
    : `node ${node} dropped ${Dropped} lines of its access log before ${Time}`;
}
