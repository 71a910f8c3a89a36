// Reads the facts that decide whether one copy of a service's data limits its replicas.

import type { NodeJson } from '../../docker/api/swarm.ts';
import { differencesOf } from '../plan/differences.ts';
import type { Facts, Transition } from '../plan/facts.ts';
import { commonPlaces, tyingPlace } from '../plan/one-copy.ts';
import { isOnFileServer } from '../resolve/bind-decisions.ts';
import type { ClusterReader } from '../resolve/client.ts';
import { lookUpSources } from '../resolve/source-lookup.ts';

export type LimitFacts = Pick<Facts, 'capacities' | 'remotePaths'>;

/** Sends no request unless such a service changes, and has reservations or a host path. */
export async function readLimitFacts(
  api: ClusterReader,
  { before, after }: Transition,
): Promise<LimitFacts> {
  const limited = after.filter((next) => {
    if (tyingPlace(next) === undefined) return false;
    const now = before.find(({ name }) => name === next.name);
    return now === undefined || differencesOf(now, next).length > 0;
  });
  const paths = limited
    .flatMap(commonPlaces)
    .flatMap(({ storage }) => (storage.kind === 'host-path' ? storage.name : []));
  const reserves = limited.some(({ reservations: own }) => own.nanoCpus + own.memoryBytes > 0);
  if (!reserves && paths.length === 0) return {};
  const [nodes, found] = await Promise.all([
    reserves ? api.get<NodeJson[]>('/nodes') : [],
    paths.length > 0 ? lookUpSources(api, [...new Set(paths)]) : undefined,
  ]);
  return {
    capacities: nodes.map(({ Description: { Resources } }) => ({
      nanoCpus: Resources?.NanoCPUs ?? 0,
      memoryBytes: Resources?.MemoryBytes ?? 0,
    })),
    remotePaths: paths.filter((path) => isOnFileServer(found?.Nodes, path)),
  };
}
