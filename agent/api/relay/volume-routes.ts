import { denialReason } from '../../../shared/access/can.ts';
import type { TaskContainer } from '../../../shared/gen/shoal/v1/control.ts';
import { usesHosts } from '../engine/permissions.ts';
import type { ControlClient } from '../engine/types.ts';
import type { Call, Handler, Reply } from '../http/http.ts';
import { HttpError } from '../http/http.ts';
import type { Route } from '../http/router.ts';
import { type RelayDeps, toRelayedCall } from './relayed-routes.ts';

const REMOVAL = 'DELETE /volumes/{name}';
/** The volume calls that managers can relay to a host, mapped to their audit log action. */
const VOLUME_CALLS: Readonly<Record<string, string>> = {
  'GET /volumes/{name}/state': '',
  'GET /volumes/{name}/archive': 'copy-from',
  'POST /volumes/{name}/archive': 'copy-to',
  [REMOVAL]: 'remove',
};

export type VolumeRelayDeps = Pick<RelayDeps, 'hosts'> &
  Readonly<{
    control: (
      caller: Call['caller'],
    ) => Pick<ControlClient, 'findVolumeHost' | 'listVolumeLocations'> | undefined;
    /** Returns the id of this node, or '' if it is not in a cluster. */
    nodeId: () => string;
  }>;

export function volumeRoutes(routes: readonly Route[]): Route[] {
  return routes
    .filter(([pattern]) => Object.hasOwn(VOLUME_CALLS, pattern))
    .map(([pattern, handler]) => [pattern, (call) => handler(forLocalVolume(call))]);
}

/** Returns the routes `/nodes/{node}/volumes/...`, through which a manager relays volume calls to any node. */
export function volumeRoutesOfNodes(routes: readonly Route[], deps: VolumeRelayDeps): Route[] {
  return volumeRoutes(routes).map(([pattern, handler]) => [
    pattern.replace(' ', ' /nodes/{node}'),
    (call) => atNode(deps, pattern, handler, call),
  ]);
}

async function atNode(
  { control, hosts, nodeId }: VolumeRelayDeps,
  pattern: string,
  handler: Handler,
  given: Call,
): Promise<Reply> {
  const manager = control(given.caller);
  if (manager === undefined) {
    throw new HttpError(
      503,
      'this host is not a manager: volumes on other hosts can only be accessed through a manager',
    );
  }
  const { node = '', name: volume = '' } = given.params;
  const request = { node, volume, action: VOLUME_CALLS[pattern] ?? '' };
  const location: TaskContainer = await manager.findVolumeHost(request, given.signal);
  const call = pattern === REMOVAL ? asOwner(given) : given;
  if (location.nodeId === nodeId()) return handler(call);
  const path = call.path.replace(/^\/nodes\/[^/]+/, '');
  const body = pattern.startsWith('POST ') ? call.body : undefined;
  return hosts.send(location, toRelayedCall(call, pattern, path, body));
}

/**
 * Lets an operator without the hosts permission remove a volume of their scope, whose files they can already delete
 * with a service. The request loses its parameters, so that it fails while the volume is in use.
 */
function asOwner(call: Call): Call {
  if (usesHosts(call.caller)) return call;
  const denial = denialReason(call.caller, 'change', {
    kind: 'volume',
    name: call.params.name ?? '',
    labels: {},
  });
  if (denial !== undefined) throw new HttpError(403, denial);
  return {
    ...call,
    caller: { ...call.caller, mayUseHosts: true },
    query: new URLSearchParams({ unused: '1' }),
  };
}

/** A request for one node's volume must never reach a cluster volume with the same name. */
function forLocalVolume(call: Call): Call {
  return { ...call, query: new URLSearchParams([['local', '1'], ...call.query]) };
}
