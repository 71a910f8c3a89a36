// Whether the managers' quorum and the replicated volumes survive a restart of a node.
import type { Node } from '../../shared/gen/shoal/v1/objects.ts';
import { isTrusted } from '../../shared/replication/record.ts';
import { isDown } from '../model/nodes/node-state.ts';
import { hostnameOf } from '../model/volumes/claims.ts';
import type { MemberStatus } from '../raft/client/consensus.ts';
import type { ReadView } from '../store/types.ts';

/**
 * A single manager has no quorum to keep. An upgrade also restarts one of two managers, because it takes seconds and
 * there is no other way.
 */
export function quorumHazard(
  view: ReadView,
  members: readonly MemberStatus[],
  node: Node,
  isReboot: boolean,
): string | undefined {
  const voters = members.filter(({ learner }) => !learner);
  const others = voters.filter(({ member }) => member.nodeId !== node.id);
  if (others.length === voters.length || others.length === 0) return undefined;
  const isReachable = ({ active, member }: MemberStatus) =>
    active && !isDown(view.get('node', member.nodeId));
  if (others.filter(isReachable).length > voters.length / 2) return undefined;
  const missing = others.find((other) => !isReachable(other));
  if (missing !== undefined)
    return `the managers would lose their quorum, because ${hostnameOf(view, missing.member.nodeId)} is unreachable`;
  return isReboot ? 'two managers lose their quorum without either: add a third' : undefined;
}

export function volumeHazard(view: ReadView, { id }: Node): string | undefined {
  const exposed = view.byKey('volume', 'copy', id).find(({ replication: record }) => {
    if (!record?.formatted || !record.copies.includes(id)) return false;
    return !record.copies.some(
      (other) => other !== id && isTrusted(record, other) && !isDown(view.get('node', other)),
    );
  });
  return exposed && `volume ${exposed.spec?.name} has no current copy on another node`;
}
