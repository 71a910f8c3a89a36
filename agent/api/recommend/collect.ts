import { Limiter } from '../../../shared/async/limiter.ts';
import type { Clock } from '../../../shared/clock.ts';
import { isShoalError, messageOf } from '../../../shared/errors.ts';
import type { UsageNode } from '../../../shared/gen/shoal/v1/advice.ts';
import { parseJson } from '../../../shared/json/fields.ts';
import { isProfiles } from '../../containers/usage/profile.ts';
import type { UsageProfiles, UsageRecorder } from '../../containers/usage/recorder.ts';
import { withDeadline } from '../engine/routes/common.ts';
import type { Call, Reply } from '../http/http.ts';
import { type TaskHosts, toRelayedCall } from '../relay/relayed-routes.ts';

/** The route on which a node returns its profiles to managers. */
export const USAGE_PATH = '/service-usage';

const NODE_TIMEOUT_MS = 5_000;
const CONCURRENT_NODES = 64;
const MAX_RESPONSE_BYTES = 1 << 20;
const TOO_OLD = 'the node runs a version of Shoal that does not record usage';

export type CollectDeps = Readonly<{
  usage: Pick<UsageRecorder, 'profiles'>;
  hosts: TaskHosts;
  /** Returns the id of this node. */
  nodeId: () => string;
  clock: Clock;
}>;

/** The profiles of a node, or the reason why it did not return any. */
export type NodeUsage = Readonly<{ node: UsageNode; profiles: UsageProfiles; problem?: string }>;

/** Requests the profiles of services from nodes. A node that fails does not affect the others. */
export function collectUsage(
  deps: CollectDeps,
  call: Call,
  nodes: readonly UsageNode[],
  serviceIds: readonly string[],
): Promise<NodeUsage[]> {
  const limiter = new Limiter(CONCURRENT_NODES);
  const query = new URLSearchParams(serviceIds.map((id): [string, string] => ['service', id]));
  const request = async (node: UsageNode, signal: AbortSignal) => {
    const relayed = toRelayedCall({ ...call, query, signal }, '', USAGE_PATH, undefined);
    return profilesIn(await deps.hosts.send({ ...node, containerId: '' }, relayed));
  };
  return Promise.all(
    nodes.map(async (node): Promise<NodeUsage> => {
      if (node.nodeId === deps.nodeId()) return { node, profiles: deps.usage.profiles(serviceIds) };
      try {
        const profiles = await limiter.run(() =>
          withDeadline(deps.clock, NODE_TIMEOUT_MS, call.signal, (signal) => request(node, signal)),
        );
        return { node, profiles };
      } catch (error) {
        const problem = isShoalError(error, 'unimplemented') ? TOO_OLD : messageOf(error);
        return { node, profiles: {}, problem };
      }
    }),
  );
}

async function profilesIn(reply: Reply): Promise<UsageProfiles> {
  if (reply.kind !== 'stream') throw new Error('the node returned no usage');
  const parts: Uint8Array[] = [];
  let sizeBytes = 0;
  for await (const chunk of reply.chunks) {
    const part = Buffer.from(chunk);
    sizeBytes += part.length;
    if (sizeBytes > MAX_RESPONSE_BYTES) throw new Error("the node's response is too large");
    parts.push(part);
  }
  if (reply.status === 404) throw new Error(TOO_OLD);
  if (reply.status !== 200) throw new Error(`the node responded with status ${reply.status}`);
  const profiles = parseJson(Buffer.concat(parts).toString());
  if (!isProfiles(profiles)) throw new Error("the node's response is malformed");
  return profiles as UsageProfiles;
}
