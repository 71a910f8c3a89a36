import type { Node } from '../../../shared/gen/shoal/v1/objects.ts';
import { isDown } from '../../model/nodes/node-state.ts';
import type { ReadView } from '../../store/types.ts';
import type { NodeChange } from './liveness.ts';

/**
 * Returns the node objects that result from the changes. Also clears the WireGuard key of a down node whose address a
 * live node now uses. This happens when a host rejoins with a new id and key, and peers would otherwise encrypt its
 * traffic with the old key.
 */
export function changedNodes(view: ReadView, changes: readonly NodeChange[]): Node[] {
  const changed = new Map<string, Node>();
  for (const { nodeId, status, description } of changes) {
    const node = view.get('node', nodeId);
    if (node === undefined) continue;
    changed.set(nodeId, { ...node, status, description: description ?? node.description });
  }
  const candidates = new Map(changed);
  for (const { description } of changed.values()) {
    if (!description?.wireguardKey) continue;
    for (const node of view.byKey('node', 'wireguardAddress', description.dataPathAddress)) {
      if (!candidates.has(node.id)) candidates.set(node.id, node);
    }
  }
  const withKey = [...candidates.values()].filter(({ description }) => description?.wireguardKey);
  const live = new Set(
    withKey.filter((node) => !isDown(node)).map((node) => node.description?.dataPathAddress),
  );
  for (const node of withKey) {
    const { description } = node;
    if (description === undefined || !isDown(node) || !live.has(description.dataPathAddress)) {
      continue;
    }
    changed.set(node.id, { ...node, description: { ...description, wireguardKey: undefined } });
  }
  return [...changed.values()];
}
