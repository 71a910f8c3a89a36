import type { CertificateRole } from '../../../shared/pki/roles.ts';

/** A node's desired role and its progress towards that role. */
export type RoleView = Readonly<{
  /** The node's desired role, as last reported by a manager whose state may be stale. */
  wanted: CertificateRole;
  /** Whether the node is still a member of the Raft group. */
  isMember: boolean;
  /** The role in the node's certificate, which reflects the leader's state when it was signed. */
  certificate: CertificateRole;
  runsManager: boolean;
}>;

export type RoleStep = 'none' | 'await-removal' | 'renew' | 'start-manager' | 'stop-manager';

/**
 * Returns the next step towards the desired role. A change is confirmed by a certificate from the leader, so a stale
 * manager can never cause the Raft log to be deleted. During a demotion, the manager runs until it is removed from the
 * Raft group, because the quorum depends on its votes.
 */
export function nextRoleStep({ wanted, isMember, certificate, runsManager }: RoleView): RoleStep {
  if (wanted === 'manager') {
    if (certificate !== 'manager') return 'renew';
    return runsManager ? 'none' : 'start-manager';
  }
  if (runsManager && isMember) return 'await-removal';
  if (certificate === 'manager') return 'renew';
  return runsManager ? 'stop-manager' : 'none';
}
