/** Chooses the nodes for the copies of replicated volumes. */

import { formatBinarySize } from '../../../../shared/docker/size.ts';
import type { Node } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { VolumeSpec } from '../../../../shared/gen/shoal/v1/storage.ts';
import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import { activeMeshAddress } from '../../../../shared/model/network/mesh.ts';
import { isAutoReplicated } from '../../../../shared/model/volume/auto-replication.ts';
import { copyObstacle } from '../../../../shared/model/volume/copy-support.ts';
import { isJoining } from '../../../model/nodes/node-state.ts';
import { isWithin } from '../../../model/volumes/claims.ts';
import type { ReadView } from '../../../store/types.ts';
import { fullnessStepOf, hasRoom, isOverfull } from '../../scheduler/room.ts';
import { expectedSizeOf, LearnedSizes } from '../../scheduler/sizes.ts';
import { claimOf, isOnNode, MutableUsage } from '../../scheduler/usage.ts';
import type { Misfit } from './companions.ts';

const ZONE_LABEL = 'zone';

export type Needs = Readonly<{
  spec: VolumeSpec;
  sizeBytes: number;
  encrypted: boolean;
  misfit: Misfit;
}>;

/** Returns why a node cannot get a new copy, or undefined if it can. */
export function copyRefusal(view: ReadView, node: Node, needs: Needs): string | undefined {
  const obstacle =
    isJoining(node) || addressOf(node) === '' ? 'the node is not ready' : copyObstacle(node);
  if (obstacle !== undefined) return obstacle;
  if (!isWithin({ segments: labelsOf(node) }, needs.spec.requisite)) {
    return "the node's labels do not match the volume's required topology";
  }
  if (needs.encrypted && !hasWireguard(node))
    return 'the volume is encrypted, and the node lacks WireGuard';
  return spaceRefusal(view, node, needs.sizeBytes, needs.spec);
}

export function spaceRefusal(
  view: ReadView,
  node: Node,
  neededBytes: number,
  spec?: VolumeSpec,
): string | undefined {
  const free = freeBytes(view, node, spec);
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
  const sizes = new LearnedSizes();
  sizes.load(view);
  const users = view.byKey('service', 'volume', needs.spec.name);
  const bytes = users.reduce(
    (sum, service) =>
      sum + expectedSizeOf({ serviceId: service.id, spec: service.spec?.task }, sizes),
    0,
  );
  const rank = (node: Node): number[] => {
    // After a failover, the volume's services run on the node of its other copy.
    const usage = new MutableUsage(undefined, sizes);
    for (const task of view.tasksOfNode(node.id))
      if (isOnNode(task) && !users.some(({ id }) => id === task.serviceId))
        usage.add(claimOf(task));
    const preference = preferred.findIndex((one) => isWithin({ segments: labelsOf(node) }, [one]));
    return [
      needs.misfit(node),
      Number(other !== undefined && zoneOf(node) === zoneOf(other)),
      preference === -1 ? preferred.length : preference,
      Number(!hasWireguard(node)),
      -siblingsOn(view, needs.spec, node, other),
      Number(isOverfull({ node, usage }) || !hasRoom({ node, usage }, { bytes })),
      view.countByKey('volume', 'copy', node.id),
      fullnessStepOf({ node, usage }),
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

/** Counts the volumes of the same stack on a pair of nodes. A new volume has no services yet that could show its companions. */
function siblingsOn(view: ReadView, { labels }: VolumeSpec, node: Node, other: Node | undefined) {
  if (!isAutoReplicated(labels)) return 0;
  return view
    .byKey('volume', 'copy', node.id)
    .filter(({ spec }) => spec?.labels[STACK_LABEL] === labels[STACK_LABEL])
    .filter(({ replication }) => other === undefined || replication?.copies.includes(other.id))
    .length;
}

/**
 * Returns the node's reported free space, less the space that its copies have not allocated yet. A volume of `x-replicate`
 * must also not make the node's disk nearly full.
 */
export function freeBytes(view: ReadView, node: Node, spec?: VolumeSpec): number {
  const { freeBytes: reported = 0, reservedBytes = 0 } =
    node.description?.storage?.replication ?? {};
  let free = reported - (isAutoReplicated(spec?.labels) ? reservedBytes : 0);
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
