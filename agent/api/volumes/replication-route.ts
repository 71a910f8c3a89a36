import type { Clock } from '../../../shared/clock.ts';
import type { ReplicationNodeJson } from '../../../shared/docker/api/replication.ts';
import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import { copyObstacle } from '../../../shared/model/volume/copy-support.ts';
import { locationOf } from '../../../shared/volumes/node-report.ts';
import type { ControlAccess } from '../engine/control-access.ts';
import { json } from '../http/http.ts';
import type { Route } from '../http/router.ts';

type Deps = Readonly<{
  access: Pick<ControlAccess, 'control'>;
  nodeId: () => string;
  /** Opens and closes a TCP connection. */
  dial(address: string): Promise<void>;
  clock: Clock;
}>;

const MAX_MEASURED_NODES = 8;
/** The first connection can include an address lookup or a handshake of the mesh. */
const ATTEMPTS = 3;

/** Returns the route that reports which nodes can hold copies of replicated volumes. */
export function replicationRoutes(deps: Deps): Route[] {
  return [
    [
      'GET /cluster/replication',
      async ({ caller, signal }) => {
        const { objects: nodes } = await deps.access.control(caller).list('node', {}, signal);
        const measured = nodes
          .filter((node) => node.id !== deps.nodeId() && copyObstacle(node) === undefined)
          .slice(0, MAX_MEASURED_NODES);
        const timed = nodes.map(async (node) =>
          nodeJson(node, measured.includes(node) ? await roundTripMs(deps, node) : undefined),
        );
        return json(await Promise.all(timed));
      },
    ],
  ];
}

async function roundTripMs({ dial, clock }: Deps, node: Node): Promise<number | undefined> {
  const times: number[] = [];
  while (times.length < ATTEMPTS) {
    const startMs = clock.monotonicMs();
    const [result] = await Promise.allSettled([dial(locationOf(node).address)]);
    if (result.status === 'rejected') return undefined;
    times.push(clock.monotonicMs() - startMs);
  }
  return Math.round(10 * Math.min(...times)) / 10;
}

function nodeJson(node: Node, RoundTripMs: number | undefined): ReplicationNodeJson {
  const { freeBytes = 0, reservedBytes } = node.description?.storage?.replication ?? {};
  return {
    ID: node.id,
    Hostname: locationOf(node).nodeName,
    Problem: copyObstacle(node) ?? '',
    FreeBytes: Math.max(0, freeBytes - (reservedBytes ?? 0)),
    UsesFiles: reservedBytes !== undefined,
    ...(RoundTripMs !== undefined && { RoundTripMs }),
  };
}
