import { denialReason } from '../../../shared/access/can.ts';
import { Limiter } from '../../../shared/async/limiter.ts';
import type { Clock } from '../../../shared/clock.ts';
import { messageOf, ShoalError } from '../../../shared/errors.ts';
import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import { exact, text } from '../../../shared/json/codec.ts';
import { parseJoinToken } from '../../../shared/pki/join-token.ts';
import { checkResponse, locationOf } from '../../../shared/volumes/node-report.ts';
import type { ControlAccess } from '../engine/control-access.ts';
import { withDeadline } from '../engine/routes/common.ts';
import type { Handover, Membership } from '../engine/types.ts';
import { type Call, empty, HttpError, json, type Reply } from '../http/http.ts';
import type { Route } from '../http/router.ts';
import { type TaskHosts, toRelayedCall } from '../relay/relayed-routes.ts';

type Deps = Readonly<{
  access: Pick<ControlAccess, 'control'>;
  hosts: TaskHosts;
  /** Returns the id of this node. */
  nodeId: () => string;
  clock: Clock;
}>;

const NODE_PATH = '/handover';
const NODE_TIMEOUT_MS = 30_000;
const CONCURRENT_NODES = 32;

export const handoverJson = exact<Handover>({
  address: ['RemoteAddr', text],
  joinToken: ['JoinToken', text],
});

/** Returns the route that makes the other nodes of an empty cluster switch to a cluster that is about to be restored. */
export function handoverRoutes(deps: Deps): Route[] {
  return [['POST /cluster/handover', (call) => handOver(deps, call)]];
}

/** Returns the route that managers call on this node. The manager has already authorized the user. */
export function nodeHandoverRoutes(membership: Pick<Membership, 'expectHandover'>): Route[] {
  const expect = async (call: Call) => {
    membership.expectHandover(handoverJson.decode(await call.json(), ''));
    return json({});
  };
  return [[`POST ${NODE_PATH}`, expect]];
}

async function handOver(deps: Deps, call: Call): Promise<Reply> {
  // Only an administrator is allowed to move nodes, and the lists below are complete only for a caller without a scope.
  const denial = denialReason(call.caller, 'change', { kind: 'cluster', name: '', labels: {} });
  if (denial !== undefined) throw new ShoalError('permission-denied', denial);
  const handover = handoverJson.decode(await call.json(), '');
  parseJoinToken(handover.joinToken);
  if (handover.address === '') throw new HttpError(400, 'RemoteAddr is required');
  const control = deps.access.control(call.caller);
  for (const kind of ['service', 'secret', 'config', 'volume'] as const) {
    if ((await control.list(kind, {}, call.signal)).objects.length > 0)
      throw new HttpError(409, `the cluster is not empty: it has a ${kind}`);
  }
  const { objects } = await control.list('node', {}, call.signal);
  const nodes = objects.filter(({ id }) => id !== deps.nodeId());
  const pending = nodes.find(({ description }) => description === undefined);
  if (pending !== undefined)
    throw new HttpError(
      409,
      `node ${pending.id} has not connected yet: wait until it is ready, or remove it`,
    );
  const limiter = new Limiter(CONCURRENT_NODES);
  await Promise.all(
    nodes.map((node) => limiter.run(() => send(deps, call, node, handover), call.signal)),
  );
  return empty();
}

async function send(deps: Deps, call: Call, node: Node, handover: Handover): Promise<void> {
  const location = locationOf(node);
  const body = JSON.stringify(handoverJson.encode(handover));
  await withDeadline(deps.clock, NODE_TIMEOUT_MS, call.signal, async (signal) => {
    const relayed = toRelayedCall({ ...call, signal }, '', NODE_PATH, body);
    const reply = await deps.hosts.send(location, relayed);
    if (reply.kind === 'stream') await checkResponse(reply);
  }).catch((error: unknown) => {
    throw new HttpError(503, `cannot hand over node ${location.nodeName}: ${messageOf(error)}`);
  });
}
