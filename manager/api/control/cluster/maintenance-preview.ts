// Describes what the reboot or the removal of nodes would do if it began now.
import {
  MaintenancePlan,
  type MaintenanceSpec,
  NodePreview,
} from '../../../../shared/gen/shoal/v1/maintenance.ts';
import type { Node } from '../../../../shared/gen/shoal/v1/objects.ts';
import { isAwaiting, skipReason } from '../../../../shared/maintenance/selection.ts';
import { reasonText } from '../../../../shared/reasons/text.ts';
import { displayName } from '../../../model/find.ts';
import { isDown, isDrained } from '../../../model/nodes/node-state.ts';
import { nodeLossesOf } from '../../../problems/server-loss.ts';
import type { MemberStatus } from '../../../raft/client/consensus.ts';
import { Blockers } from '../../../safety/blockers.ts';
import { rebootInterruptions, rebootRefusal } from '../../../safety/reboot.ts';
import { drainCheck, fitCheck } from '../../../scheduling/rebalancer/reboot-fit.ts';
import type { ReadView } from '../../../store/types.ts';

/** Each node is evaluated as if it were the first, because the placement of the tasks that move is not known yet. */
export function previewReboot(
  view: ReadView,
  members: readonly MemberStatus[],
  spec: MaintenanceSpec,
  nowMs: number,
): NodePreview[] {
  const plan = MaintenancePlan.fromPartial({ id: 'preview', spec });
  const [blockers, fitOf] = [new Blockers(view, members), fitCheck(view, nowMs)];
  return [...view.all('node')]
    .filter((node) => isAwaiting(plan, node))
    .map((node) => {
      const skipped = skipReason(plan, node, false);
      if (skipped !== undefined) return previewOf(node, { skipReason: skipped });
      const { obstacle: misfit, pinnedServiceIds: pinnedIds = [], warning } = fitOf(node);
      const refusal = spec.allowDowntime ? undefined : rebootRefusal(view, node, pinnedIds);
      return previewOf(node, {
        obstacle:
          blockers.of(node, 'reboot')?.reason ?? misfit ?? (refusal ? reasonText(refusal) : ''),
        interruptions: rebootInterruptions(view, node, pinnedIds),
        warning,
      });
    })
    .sort((a, b) => (a.hostname < b.hostname ? -1 : 1));
}

export function previewRemoval(
  view: ReadView,
  members: readonly MemberStatus[],
  nodes: readonly Node[],
  nowMs: number,
): NodePreview[] {
  const [blockers, warningOf] = [new Blockers(view, members), drainCheck(view, nowMs)];
  // The data does not depend on the room on other nodes, so this needs no mirror.
  const lossOf = nodeLossesOf({ store: view, mirror: undefined });
  return nodes.map((node) => {
    const { data, dataDoubts } = lossOf(node.id);
    return previewOf(node, {
      obstacle: blockers.of(node, 'removal')?.reason ?? '',
      // A client repeats the request while it waits for a drain.
      warning: isDrained(node) || isDown(node) ? undefined : warningOf(node),
      loss: { data: data.map(({ kind, name }) => ({ kind, name })), doubts: [...dataDoubts] },
    });
  });
}

function previewOf(node: Node, facts: Partial<NodePreview>): NodePreview {
  return NodePreview.fromPartial({
    nodeId: node.id,
    hostname: displayName('node', node),
    ...facts,
  });
}
