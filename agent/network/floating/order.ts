import type { AssignedAddress } from '../../../shared/gen/shoal/v1/address.ts';

/** What this node does with a floating address. README.md describes the verbs. */
export type Order = Readonly<{
  verb: 'standby' | 'hold' | 'leave';
  generation: number;
  /** Whether contact with the leader entitles the node to take the address from another machine. */
  isConfirmable: boolean;
  /** During a handover, the previous holder's own address. Otherwise it is empty. */
  forwardTo: string;
}>;

const STANDBY: Order = { verb: 'standby', generation: 0, isConfirmable: false, forwardTo: '' };

export function orderFor(nodeId: string, { spec, status }: AssignedAddress): Order {
  if (spec?.provider) return { ...STANDBY, verb: 'hold' };
  if (status?.previousId === nodeId) return { ...STANDBY, verb: 'leave' };
  if (status?.holderId !== nodeId) return STANDBY;
  const { generation, nextId, isClaimed, previousAddress } = status;
  if (nextId !== '') return { ...STANDBY, verb: 'leave', generation };
  return { verb: 'hold', generation, isConfirmable: isClaimed, forwardTo: previousAddress };
}
