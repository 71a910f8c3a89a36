/** The role that a certificate grants. It is stored in the subject's OU, with the same values as in Swarm. */
export type CertificateRole = 'manager' | 'worker';

const OU: Record<CertificateRole, string> = { manager: 'swarm-manager', worker: 'swarm-worker' };

export function organizationalUnit(role: CertificateRole): string {
  return OU[role];
}

export function roleOfOrganizationalUnit(unit: string | undefined): CertificateRole | undefined {
  if (unit === OU.manager) return 'manager';
  if (unit === OU.worker) return 'worker';
  return undefined;
}

/** The subject of a peer certificate as Node's TLS module reports it. A repeated field is an array. */
export type PeerSubject = Readonly<{
  CN?: string | readonly string[] | undefined;
  O?: string | readonly string[] | undefined;
  OU?: string | readonly string[] | undefined;
}>;
export type CertificateHolder = Readonly<{
  nodeId: string;
  role: CertificateRole;
  clusterId: string;
}>;

/** Returns the node identity in a subject, or undefined if it is not the subject of a node certificate. */
export function holderOf(subject: PeerSubject): CertificateHolder | undefined {
  const { CN: nodeId, O: clusterId, OU: unit } = subject;
  if (typeof nodeId !== 'string' || typeof clusterId !== 'string' || typeof unit !== 'string') {
    return undefined;
  }
  const role = roleOfOrganizationalUnit(unit);
  return role === undefined || nodeId === '' ? undefined : { nodeId, role, clusterId };
}

/**
 * Returns the reason for rejecting a peer, or undefined if it has the required role and cluster. TLS must already have
 * verified its certificate chain. The peer's address is ignored, because only the certificate establishes identity.
 */
export function peerRefusal(
  subject: PeerSubject,
  role: CertificateRole,
  clusterId: string,
): string | undefined {
  const holder = holderOf(subject);
  if (holder === undefined) return 'the peer has no node certificate';
  if (holder.clusterId !== clusterId) {
    return `the peer belongs to cluster ${holder.clusterId}, not ${clusterId}`;
  }
  return holder.role === role ? undefined : `peer ${holder.nodeId} is not a ${role}`;
}
