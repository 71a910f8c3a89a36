import type { Clock } from '../../../shared/clock.ts';
import type { AccessWarningJson } from '../../../shared/docker/api/access-log.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { ControlAccess } from '../engine/control-access.ts';
import { type Call, errorResponse, HttpError, type Reply } from '../http/http.ts';
import type { Route } from '../http/router.ts';
import type { TaskHosts } from '../relay/relayed-routes.ts';
import { ClusterReader, type LogNode, type Targets } from './cluster-reader.ts';
import { JSON_LINES, jsonLines, type NodeLog, remoteLog } from './node-route.ts';
import { type AccessQuery, parseAccessQuery } from './query.ts';

type Deps = Readonly<{
  access: Pick<ControlAccess, 'control'>;
  hosts: TaskHosts;
  /** Returns the id of this node. */
  nodeId: () => string;
  accessLog: NodeLog;
  clock: Clock;
}>;

const IS_OFF =
  'the access log is off: an administrator can turn it on with "shoal ingress update --access-log yes"';

/** Returns the route that clients call on a manager. */
export function accessLogRoutes(deps: Deps): Route[] {
  return [['GET /routes/logs', (call) => logs(deps, call)]];
}

async function logs(deps: Deps, call: Call): Promise<Reply> {
  const query = parseAccessQuery(call.query, deps.clock.now());
  const { isOn, ...targets } = await findTargets(deps, call, query, call.signal);
  const unknown = query.filters.node?.find((name) => !targets.nodes.some(isNamed(name)));
  if (unknown !== undefined) throw new HttpError(404, `node ${unknown} not found`);
  const warnings = [
    ...(isOn ? [] : [{ Warning: IS_OFF }]),
    ...(await checkServices(deps, call, query)),
  ];
  const refresh = (signal: AbortSignal) =>
    findTargets(deps, call, query, signal).catch((error: unknown) => {
      if ([401, 403].includes(errorResponse(error).status)) throw error;
      return undefined;
    });
  const reader = new ClusterReader({ refresh, clock: deps.clock }, query, targets);
  async function* chunks() {
    yield jsonLines(warnings);
    try {
      for await (const lines of reader.read(call.signal)) yield jsonLines(lines);
    } catch (error) {
      if (!call.signal.aborted) yield jsonLines([{ Warning: messageOf(error), Incomplete: true }]);
    }
  }
  return { kind: 'stream', status: 200, contentType: JSON_LINES, chunks: chunks() };
}

/** Only the manager has the caller's scope, because this host does not store the scopes of users with certificates. */
async function findTargets(
  { access, hosts, nodeId, accessLog }: Deps,
  call: Call,
  { filters }: AccessQuery,
  signal: AbortSignal,
): Promise<Targets & Readonly<{ isOn: boolean }>> {
  const found = await access.control(call.caller).findAccessLogs(signal);
  const all = found.nodes.map((node): LogNode => {
    const remote =
      node.address === '' ? undefined : remoteLog(hosts, { ...node, containerId: '' }, call);
    return {
      id: node.nodeId,
      name: node.nodeName,
      isProxy: node.isProxy || filters.node !== undefined,
      log: node.nodeId === nodeId() ? accessLog : remote,
    };
  });
  return {
    isOn: found.enabled,
    nodes: all.filter((node) => filters.node?.some((name) => isNamed(name)(node)) ?? true),
    serviceIds: found.isUnscoped ? undefined : found.serviceIds,
  };
}

function isNamed(reference: string): (node: LogNode) => boolean {
  return ({ id, name }) => id === reference || name === reference;
}

/** Throws if a filter names a service outside the caller's scope. The log of a removed service can still exist. */
async function checkServices(
  { access }: Deps,
  call: Call,
  { filters }: AccessQuery,
): Promise<AccessWarningJson[]> {
  const warnings: AccessWarningJson[] = [];
  for (const name of filters.service ?? []) {
    const service = await access
      .control(call.caller)
      .get('service', name, call.signal)
      .catch((error: unknown) => {
        if (errorResponse(error).status !== 404) throw error;
      });
    if (service?.id !== name && service?.spec?.name !== name) {
      warnings.push({ Warning: `no current service has the name or full ID ${name}` });
    }
  }
  return warnings;
}
