// Chooses the nodes of a host path with data, so that the constraint of its services agrees with the managers' record.

import type { NodeSourcesJson } from '../../docker/api/bind-sources.ts';
import {
  type BindDecision,
  type BindFacts,
  type BindSource,
  isOnFileServer,
} from './bind-decisions.ts';
import type { ClusterReader } from './client.ts';
import { readLocations } from './volume-locations.ts';

/**
 * Revises the decisions whose nodes are new or have changed. A node with files is preferred to one with an empty directory. The
 * recorded node stays, even if it is down, unless it lacks the files and another node has them.
 */
export async function withDataNodes(
  engine: ClusterReader,
  sources: readonly BindSource[],
  given: ReadonlyMap<string, BindDecision>,
  { records, nodes = [] }: BindFacts,
): Promise<ReadonlyMap<string, BindDecision>> {
  const decisions = new Map(given);
  for (const { source, holdsData, isScratch, isDeployed } of sources) {
    const decision = given.get(source);
    const { path, nodes: ids, creates } = decision ?? {};
    if (!decision || !path || !ids || creates || !holdsData || isScratch) continue;
    const record = records.find((one) => one.source === source);
    const isSame = record?.path === path && String(record.nodes) === String(ids);
    if (isSame || nodes.length === 0 || isOnFileServer(nodes, path)) continue;
    const lacksFiles = ({ Sources, EmptyPaths }: NodeSourcesJson) =>
      Sources[path] === 'missing' || EmptyPaths?.includes(path) === true;
    const filled = nodes.filter((node) => node.Sources[path] === 'present' && !lacksFiles(node));
    const locations = await readLocations(engine, { volume: path });
    const homes = nodes.filter(({ ID }) => locations.some(({ NodeID }) => NodeID === ID));
    const hasMoved = filled.length > 0 && homes.length > 0 && homes.every(lacksFiles);
    const wanted =
      hasMoved || (filled.length > 0 && !isDeployed) ? filled.map(({ ID }) => ID) : ids;
    const all = new Set([...wanted, ...(hasMoved ? [] : homes.map(({ ID }) => ID))]);
    decisions.set(source, { ...decision, nodes: [...all].sort() });
  }
  return decisions;
}
