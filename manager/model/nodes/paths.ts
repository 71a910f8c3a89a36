// Whether overlay traffic flows between nodes, according to their reports.

import { MeshPhase, type Node, NodeState } from '../../../shared/gen/shoal/v1/objects.ts';
import type { ReadView } from '../../store/types.ts';
import { isDown, isJoining } from './node-state.ts';
import { isOutwardOnly } from './outward-only.ts';

const blockedSets = new WeakMap<Node, ReadonlySet<number>>();

export function usesMesh({ mesh }: Node): boolean {
  return (mesh?.phase ?? MeshPhase.OFF) >= MeshPhase.SENDING;
}

/** Returns the peers that a node lists as blocked, and for which no manager can relay. Only one node of a pair lists the other. */
export function unrelayedPeers(view: ReadView, node: Node): Node[] {
  if (!node.mesh?.blocked.length) return [];
  const relays = view
    .byKey('node', 'raft', 'member')
    .filter((relay) => !isDown(relay) && !isBlocked(node, relay));
  return [...new Set(node.mesh.blocked)]
    .flatMap((number) => view.byKey('node', 'meshNumber', String(number)))
    .filter((peer) => !isJoining(peer) && relays.every((relay) => isBlocked(peer, relay)))
    .sort((a, b) => (a.id < b.id ? -1 : 1));
}

/**
 * Returns the number of working nodes to which each node has no path, by node ID. An isolated node has the count Infinity,
 * and does not count against its peers. Nodes with all paths are omitted.
 */
export function missingPaths(view: ReadView): Map<string, number> {
  const isLive = (node: Node) => node.status?.state === NodeState.READY && !isJoining(node);
  const live = [...view.all('node')].filter(isLive);
  const reporting = live.filter((node) => usesMesh(node) && !isOutwardOnly(node));
  // The peers also notice a node that cannot report, such as one whose address has changed.
  const isSilent = (node: Node) =>
    reporting.length > 2 &&
    reporting.every(
      (peer) =>
        peer === node ||
        isBlocked(peer, node) ||
        peer.description?.mesh?.failed.includes(node.mesh?.number ?? 0),
    );
  const isolated = live.filter((node) => isOutwardOnly(node) || isSilent(node));
  const counts = new Map(isolated.map(({ id }) => [id, Infinity]));
  const isWorking = (node: Node) => isLive(node) && counts.get(node.id) !== Infinity;
  for (const node of reporting.filter(isWorking))
    for (const peer of unrelayedPeers(view, node).filter(isWorking))
      for (const { id } of [node, peer]) counts.set(id, (counts.get(id) ?? 0) + 1);
  return counts;
}

function isBlocked(a: Node, b: Node): boolean {
  return lists(a, b) || lists(b, a);
}

function lists(node: Node, other: Node): boolean {
  if (!node.mesh?.blocked.length) return false;
  const blocked = blockedSets.get(node) ?? new Set(node.mesh.blocked);
  blockedSets.set(node, blocked);
  return blocked.has(other.mesh?.number ?? 0);
}
