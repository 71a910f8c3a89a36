import { Node, type NodeAvailability, NodeRole } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { ManagerStart } from '../../../../shared/process/manager-start.ts';

/** Returns the node object of a cluster's first manager, before its agent has reported a full description. */
export function ownManagerNode(
  start: Pick<ManagerStart, 'nodeId' | 'advertiseAddress' | 'raftAdvertiseAddress'>,
  raftId: string,
  hostname: string,
  availability: NodeAvailability,
): Node {
  return Node.fromPartial({
    id: start.nodeId,
    spec: { role: NodeRole.MANAGER, availability },
    description: { hostname },
    status: {},
    managerStatus: {
      raftId,
      address: start.advertiseAddress,
      raftAddress: start.raftAdvertiseAddress,
    },
    certificateRole: NodeRole.MANAGER,
  });
}
