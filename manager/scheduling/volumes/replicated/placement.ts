/** Chooses the nodes for the copies of replicated volumes. */

import { formatBinarySize } from '../../../../shared/docker/size.ts';
import { type Node, NodeAvailability, NodeState } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { VolumeSpec } from '../../../../shared/gen/shoal/v1/storage.ts';
import { activeMeshAddress } from '../../../../shared/model/network/mesh.ts';
import { isJoining } from '../../../model/nodes/node-state.ts';
import { isWithin } from '../../../model/volumes/claims.ts';
import type { ReadView } from '../../../store/types.ts';

const ZONE_LABEL = 'zone';

export type Needs = Readonly<{ spec: VolumeSpec; sizeBytes: number; encrypted: boolean }>;

/** Returns why a node cannot get a new copy, or undefined if it can. */
export function copyRefusal(view: ReadView, node: Node, needs: Needs): string | undefined {
  const support = node.description?.storage?.replication;
  if (node.status?.state !== NodeState.READY || isJoining(node) || addressOf(node) === '')
    return 'the node is not ready';
  if (node.spec?.availability !== NodeAvailability.ACTIVE) return 'the node is paused or drained';
  if (support === undefined) return 'the node does not support replicated volumes: upgrade it';
  if (support.problem !== '') return support.problem;
  if (!isWithin({ segments: labelsOf(node) }, needs.spec.requisite)) {
    return "the node's labels do not match the volume's required topology";
  }
  if (needs.encrypted && !support.wireguard)
    return 'the volume is encrypted, and the node lacks WireGuard';
  return spaceRefusal(view, node, needs.sizeBytes);
}

export function spaceRefusal(view: ReadView, node: Node, neededBytes: number): string | undefined {
  const free = freeBytes(view, node);
  if (free >= neededBytes) return undefined;
  return `not enough space (${formatBinarySize(neededBytes)} needed, ${formatBinarySize(free)} free)`;
}

/** Returns the best node for a copy. `other` is the node of the other copy, if there is one. */
export function bestNode(
  view: ReadView,
  needs: Needs,
  other: Node | undefined,
  excluded: readonly string[],
): Node | undefined {
  const { preferred } = needs.spec;
  const rank = (node: Node): number[] => {
    const preference = preferred.findIndex((one) => isWithin({ segments: labelsOf(node) }, [one]));
    return [
      Number(other !== undefined && zoneOf(node) === zoneOf(other)),
      preference === -1 ? preferred.length : preference,
      Number(!hasWireguard(node)),
      view.countByKey('volume', 'copy', node.id),
      -freeBytes(view, node),
    ];
  };
  let best: { node: Node; rank: number[] } | undefined;
  for (const node of view.sorted('node')) {
    if (excluded.includes(node.id) || copyRefusal(view, node, needs) !== undefined) continue;
    const own = rank(node);
    const difference = best?.rank.map((value, i) => (own[i] ?? 0) - value).find((one) => one !== 0);
    if (best === undefined || (difference ?? 0) < 0) best = { node, rank: own };
  }
  return best?.node;
}

export function addressOf(node: Node | undefined): string {
  return (
    activeMeshAddress(node) || node?.description?.dataPathAddress || node?.status?.address || ''
  );
}

export function hasWireguard(node: Node | undefined): boolean {
  return node?.description?.storage?.replication?.wireguard ?? false;
}

/** Returns the node's reported free space, less the space that its copies have not allocated yet. */
function freeBytes(view: ReadView, node: Node): number {
  let free = node.description?.storage?.replication?.freeBytes ?? 0;
  for (const { replication: record } of view.byKey('volume', 'copy', node.id)) {
    if (!record?.copies.includes(node.id) || record.extended.includes(node.id)) continue;
    const isNew = !record.current.includes(node.id);
    free -= record.sizeBytes - (isNew ? 0 : record.capacityBytes);
  }
  return Math.max(0, free);
}

function labelsOf({ spec, description }: Node): Record<string, string> {
  return { ...description?.engineLabels, ...spec?.labels };
}

function zoneOf(node: Node): string | undefined {
  return labelsOf(node)[ZONE_LABEL];
}
