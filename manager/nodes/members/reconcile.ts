import { type Node, NodeRole } from '../../../shared/gen/shoal/v1/objects.ts';
import type { RaftMember } from '../../../shared/gen/shoal/v1/peer.ts';

/** A learner that has been silent for this long is removed. If it is still alive, it is notified and joins again. */
export const ORPHAN_AFTER_MS = 30_000;

/** A Raft member and the time since the leader last heard from it. */
export type MemberView = Readonly<{ member: RaftMember; learner: boolean; silentMs: number }>;

export type MemberStep =
  /** Removes a node from Raft because it was demoted or removed. */
  | Readonly<{ kind: 'leave'; nodeId: string }>
  /** Removes an obsolete Raft id of a manager. */
  | Readonly<{ kind: 'remove'; raftId: string; nodeId: string; why: string }>
  /** Corrects the node's manager status in the store. */
  | Readonly<{ kind: 'status'; nodeId: string; member: RaftMember | undefined }>;

/**
 * Returns the steps that reconcile Raft membership, node roles and manager statuses. This includes cleaning up after a
 * crash during a join, which can leave an orphaned learner or a status without a member.
 */
export function memberSteps(nodes: Iterable<Node>, members: readonly MemberView[]): MemberStep[] {
  const byNode = new Map<string, MemberView[]>();
  for (const view of members) {
    const own = byNode.get(view.member.nodeId);
    if (own === undefined) byNode.set(view.member.nodeId, [view]);
    else own.push(view);
  }
  const steps: MemberStep[] = [];
  for (const node of nodes) {
    const own = byNode.get(node.id) ?? [];
    byNode.delete(node.id);
    if (node.spec?.role === NodeRole.MANAGER) steps.push(...stepsOfManager(node, own));
    else if (own.length > 0 || node.managerStatus) steps.push({ kind: 'leave', nodeId: node.id });
  }
  for (const nodeId of byNode.keys()) steps.push({ kind: 'leave', nodeId });
  return steps;
}

function stepsOfManager(node: Node, own: readonly MemberView[]): MemberStep[] {
  const { id: nodeId, managerStatus } = node;
  const named = own.find(({ member }) => member.raftId === managerStatus?.raftId);
  const steps: MemberStep[] = [];
  const staying: MemberView[] = [];
  for (const view of own) {
    const why = orphanReason(view, named);
    if (why === undefined) staying.push(view);
    else steps.push({ kind: 'remove', raftId: view.member.raftId, nodeId, why });
  }
  const present = (named && staying.includes(named) ? named : staying.at(-1))?.member;
  const isUpToDate =
    managerStatus?.raftId === present?.raftId &&
    managerStatus?.address === present?.address &&
    managerStatus?.raftAddress === present?.raftAddress;
  if (!isUpToDate) steps.push({ kind: 'status', nodeId, member: present });
  return steps;
}

function orphanReason(view: MemberView, named: MemberView | undefined): string | undefined {
  if (view.silentMs < ORPHAN_AFTER_MS) return undefined;
  if (view.learner) return 'the Raft learner never caught up and is unreachable';
  if (named !== undefined && named !== view) return 'the node rejoined with a new Raft ID';
  return undefined;
}
