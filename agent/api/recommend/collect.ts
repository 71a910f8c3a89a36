import { Limiter } from '../../../shared/async/limiter.ts';
import type { Clock } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { UsageNode } from '../../../shared/gen/shoal/v1/advice.ts';
import { parseJson } from '../../../shared/json/fields.ts';
import {
  arrayOf,
  isNumber,
  isString,
  objectWith,
  optional,
  type Shape,
} from '../../../shared/json/shape.ts';
import {
  type HistoryQuery,
  isNodeHistory,
  type NodeHistory,
} from '../../containers/usage/history.ts';
import { isProfiles } from '../../containers/usage/profile.ts';
import type { TaskUsage, UsageProfiles, UsageRecorder } from '../../containers/usage/recorder.ts';
import { withDeadline } from '../engine/routes/common.ts';
import type { Call, Reply } from '../http/http.ts';
import { type TaskHosts, toRelayedCall } from '../relay/relayed-routes.ts';

/** The route on which a node returns its profiles to managers. */
export const USAGE_PATH = '/service-usage';
/** The route on which a node returns the current usage of its tasks to managers. */
export const CURRENT_USAGE_PATH = '/service-usage/current';
/** The route on which a node returns its history to managers. */
export const HISTORY_PATH = '/service-usage/history';

const NODE_TIMEOUT_MS = 5_000;
const CONCURRENT_NODES = 64;
const MAX_RESPONSE_BYTES = 1 << 20;
const TASK_USAGES = arrayOf(
  objectWith({ serviceId: isString, cores: optional(isNumber), memoryBytes: optional(isNumber) }),
);

export type CollectDeps = Readonly<{
  usage: Pick<UsageRecorder, 'profiles' | 'current' | 'history'>;
  hosts: TaskHosts;
  /** Returns the id of this node. */
  nodeId: () => string;
  clock: Clock;
}>;

/** The profiles of a node, or the reason why it did not return any. */
export type NodeUsage = Readonly<{ node: UsageNode; profiles: UsageProfiles; problem?: string }>;

/** The response of a node, or the reason why there is none. */
export type NodeResult<T> = Readonly<{ node: UsageNode; value?: T; problem?: string }>;

/** A route that every node serves. `local` returns the response of this node. */
type NodeRoute<T> = Readonly<{ path: string; shape: Shape; local: () => T }>;

/** Requests the profiles of services from nodes. */
export async function collectUsage(
  deps: CollectDeps,
  call: Call,
  nodes: readonly UsageNode[],
  serviceIds: readonly string[],
): Promise<NodeUsage[]> {
  const results = await collect(deps, call, nodes, servicesQuery(serviceIds), {
    path: USAGE_PATH,
    shape: isProfiles,
    local: () => deps.usage.profiles(serviceIds),
  });
  return results.map(({ value = {}, ...result }) => ({ ...result, profiles: value }));
}

/** Requests the current usage of the tasks of services from nodes. */
export function collectCurrentUsage(
  deps: CollectDeps,
  call: Call,
  nodes: readonly UsageNode[],
  serviceIds: readonly string[],
): Promise<NodeResult<TaskUsage[]>[]> {
  return collect(deps, call, nodes, servicesQuery(serviceIds), {
    path: CURRENT_USAGE_PATH,
    shape: TASK_USAGES,
    local: () => deps.usage.current(serviceIds),
  });
}

/** Requests the history of a service, or of the whole host, from nodes. */
export function collectHistory(
  deps: CollectDeps,
  call: Call,
  nodes: readonly UsageNode[],
  query: HistoryQuery,
): Promise<NodeResult<NodeHistory>[]> {
  const { range, endMs, serviceId } = query;
  const parameters = { range, end: String(endMs), ...(serviceId && { service: serviceId }) };
  return collect(deps, call, nodes, new URLSearchParams(parameters), {
    path: HISTORY_PATH,
    shape: isNodeHistory,
    local: () => deps.usage.history(query),
  });
}

function servicesQuery(serviceIds: readonly string[]): URLSearchParams {
  return new URLSearchParams(serviceIds.map((id): [string, string] => ['service', id]));
}

/** Calls a route on each node. A node that fails does not affect the others. */
function collect<T>(
  deps: CollectDeps,
  call: Call,
  nodes: readonly UsageNode[],
  query: URLSearchParams,
  route: NodeRoute<T>,
): Promise<NodeResult<T>[]> {
  const limiter = new Limiter(CONCURRENT_NODES);
  const request = async (node: UsageNode, signal: AbortSignal) => {
    const relayed = toRelayedCall({ ...call, query, signal }, '', route.path, undefined);
    return valueIn(await deps.hosts.send({ ...node, containerId: '' }, relayed), route);
  };
  return Promise.all(
    nodes.map(async (node): Promise<NodeResult<T>> => {
      if (node.nodeId === deps.nodeId()) return { node, value: route.local() };
      try {
        const value = await limiter.run(() =>
          withDeadline(deps.clock, NODE_TIMEOUT_MS, call.signal, (signal) => request(node, signal)),
        );
        return { node, value };
      } catch (error) {
        return { node, problem: messageOf(error) };
      }
    }),
  );
}

async function valueIn<T>(reply: Reply, { shape }: NodeRoute<T>): Promise<T> {
  if (reply.kind !== 'stream') throw new Error('the node returned no usage');
  const parts: Uint8Array[] = [];
  let sizeBytes = 0;
  for await (const chunk of reply.chunks) {
    const part = Buffer.from(chunk);
    sizeBytes += part.length;
    if (sizeBytes > MAX_RESPONSE_BYTES) throw new Error("the node's response is too large");
    parts.push(part);
  }
  if (reply.status !== 200) throw new Error(`the node responded with status ${reply.status}`);
  const value = parseJson(Buffer.concat(parts).toString());
  if (!shape(value)) throw new Error("the node's response is malformed");
  return value as T;
}
