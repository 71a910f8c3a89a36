import { type Caller, SOCKET_CALLER } from '../../../shared/access/caller.ts';
import { can } from '../../../shared/access/can.ts';
import { Limiter } from '../../../shared/async/limiter.ts';
import {
  DISK_USAGE_PATH,
  type DiskUsageJson,
  type HostDiskUsageJson,
  type NodeDiskUsageJson,
} from '../../../shared/docker/api/disk-usage.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { LocationStatus } from '../../../shared/gen/shoal/v1/locations.ts';
import { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import { parseJson } from '../../../shared/json/fields.ts';
import { arrayOf, isNumber, isString, objectWith } from '../../../shared/json/shape.ts';
import { isDown } from '../../../shared/model/node/down.ts';
import { isLeftCopy } from '../../../shared/model/volume/copy-records.ts';
import { bodyOf, checkResponse, locationOf } from '../../../shared/volumes/node-report.ts';
import { type ClusterVolumeDeps, readNodesWithLocations } from '../engine/cluster-volumes.ts';
import { checkHostUse, usesHosts } from '../engine/permissions.ts';
import { withDeadline } from '../engine/routes/common.ts';
import { type Call, HttpError, isTrue, json } from '../http/http.ts';
import type { Route } from '../http/router.ts';
import { type TaskHosts, toRelayedCall } from '../relay/relayed-routes.ts';

/** The extent of a report. Each value includes the previous ones, and only `disks` needs no measurement. */
export type UsageDetail = 'disks' | 'volumes' | 'stores';

type Usage = Readonly<{ report(detail: UsageDetail): Promise<HostDiskUsageJson> }>;

export type DiskUsageDeps = ClusterVolumeDeps &
  Readonly<{ usage: Usage; hosts: TaskHosts; hostname: string }>;

const NODE_PATH = '/disk-usage';
/** Longer than a node waits for its own measurements. */
const TIMEOUT_MS = 20_000;
const CONCURRENT_NODES = 128;
const NODE_QUERIES = { disks: 'disksOnly=1', volumes: '', stores: 'stores=1' } as const;
const USAGE = objectWith({
  Disks: arrayOf(
    objectWith({ Path: isString, SizeBytes: isNumber, FreeBytes: isNumber, KeptBytes: isNumber }),
  ),
  Stores: arrayOf(objectWith({ Name: isString })),
  Volumes: arrayOf(objectWith({ Name: isString })),
});

/** Returns the route of `shoal node df`. */
export function diskUsageRoutes(deps: DiskUsageDeps): Route[] {
  return [[`GET ${DISK_USAGE_PATH}`, async (call) => json(await clusterUsage(deps, call))]];
}

/** Returns the route that managers call on this node. */
export function nodeDiskUsageRoutes(usage: Usage): Route[] {
  return [
    [
      `GET ${NODE_PATH}`,
      async ({ query }) => json(await usage.report(detailOf(query, isTrue(query.get('stores'))))),
    ],
  ];
}

function detailOf(query: URLSearchParams, withStores: boolean): UsageDetail {
  if (isTrue(query.get('disksOnly'))) return 'disks';
  return withStores ? 'stores' : 'volumes';
}

async function clusterUsage(deps: DiskUsageDeps, call: Call): Promise<DiskUsageJson> {
  const { nodeId, localState } = deps.membership.localStatus();
  // Every user can read nodes. The records of volumes only decide which of the caller's own volumes are unused.
  const cluster = await readNodesWithLocations(deps, { ...call, caller: SOCKET_CALLER });
  if (cluster === undefined) checkHostUse(call.caller);
  const isWorker = cluster === undefined && localState !== 'inactive';
  const own = Node.fromPartial({ id: nodeId, description: { hostname: deps.hostname } });
  const nodes = selected(cluster?.nodes ?? [own], call.query.getAll('node'), isWorker);
  const limiter = new Limiter(CONCURRENT_NODES);
  const read = async (node: Node): Promise<NodeDiskUsageJson> => {
    const base = { ID: node.id, Hostname: locationOf(node).nodeName };
    try {
      const usage = await limiter.run(() => usageOf(deps, call, node), call.signal);
      const isNeeded = (volume: string) =>
        isWorker || needs(cluster?.locations ?? [], node.id, volume);
      return { ...base, Usage: visibleTo(call.caller, usage, isNeeded) };
    } catch (error) {
      call.signal.throwIfAborted();
      return { ...base, Problem: messageOf(error) };
    }
  };
  const Nodes = await Promise.all(nodes.map(read));
  return {
    Nodes: Nodes.sort((a, b) => a.Hostname.localeCompare(b.Hostname, 'en')),
    Warnings: [
      ...(isWorker ? ['only this host is listed: use a manager to list all nodes'] : []),
      ...(usesHosts(call.caller)
        ? []
        : ['only your own volumes are listed: other data requires the "hosts" permission']),
    ],
  };
}

/** Returns the nodes with the given host names or IDs, or all nodes if there are no names. */
function selected(nodes: readonly Node[], names: readonly string[], isWorker: boolean): Node[] {
  const isNamed = (node: Node, name: string) =>
    [node.id, node.description?.hostname].includes(name);
  const missing = names.find((name) => !nodes.some((node) => isNamed(node, name)));
  if (missing !== undefined) {
    const advice = isWorker ? 'use a manager to list other nodes' : 'see "shoal node ls"';
    throw new HttpError(404, `node ${missing} not found: ${advice}`);
  }
  return nodes.filter((node) => names.length === 0 || names.some((name) => isNamed(node, name)));
}

async function usageOf(deps: DiskUsageDeps, call: Call, node: Node): Promise<HostDiskUsageJson> {
  const detail = detailOf(call.query, usesHosts(call.caller));
  if (node.id === deps.membership.localStatus().nodeId) return deps.usage.report(detail);
  if (isDown(node)) throw new Error('the node is down');
  const query = new URLSearchParams(NODE_QUERIES[detail]);
  const usage = await withDeadline(deps.clock, TIMEOUT_MS, call.signal, async (signal) => {
    const relayed = toRelayedCall(
      { ...call, caller: SOCKET_CALLER, query, signal },
      '',
      NODE_PATH,
      undefined,
    );
    const reply = await deps.hosts.send(locationOf(node), relayed);
    if (reply.kind !== 'stream') throw new Error("the node's response is empty");
    await checkResponse(reply);
    return parseJson(await bodyOf(reply));
  });
  if (!USAGE(usage)) throw new Error("the node's response is malformed");
  return usage as HostDiskUsageJson;
}

/** Reports whether a service uses a node's volume, or whether the volume has data that a failover left behind. */
function needs(locations: readonly LocationStatus[], nodeId: string, volume: string): boolean {
  return locations.some(({ location, services, formerCopies }) => {
    if (location?.volume !== volume) return false;
    const isLeft = formerCopies.some((one) => isLeftCopy(one) && one.nodeId === nodeId);
    return (
      isLeft || (services.length > 0 && [location.nodeId, location.move?.toNodeId].includes(nodeId))
    );
  });
}

function visibleTo(
  caller: Caller,
  usage: HostDiskUsageJson,
  isNeeded: (volume: string) => boolean,
): HostDiskUsageJson {
  const seesAll = usesHosts(caller);
  // As in a service's mounts, a local volume can match only a prefix of the scope.
  const volumes = usage.Volumes.filter(
    ({ Name }) => seesAll || can(caller, 'read', { kind: 'volume', name: Name, labels: {} }),
  );
  return {
    Disks: usage.Disks,
    Stores: seesAll ? usage.Stores : [],
    Volumes: volumes.map((volume) => ({
      ...volume,
      Unused: volume.Unused && !isNeeded(volume.Name),
    })),
  };
}
