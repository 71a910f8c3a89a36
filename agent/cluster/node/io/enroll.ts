import {
  isShoalError,
  messageOf,
  NodeRemovedError,
  ShoalError,
} from '../../../../shared/errors.ts';
import {
  CertificateAuthorityService,
  type NodeCertificate,
} from '../../../../shared/gen/shoal/v1/ca.ts';
import { type NodeAvailability, NodeRole } from '../../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../../shared/ids.ts';
import type { RangeSettings } from '../../../../shared/model/network/address-ranges.ts';
import { IdentityHolder, type TlsIdentity } from '../../../../shared/pki/identity.ts';
import { checkRoot } from '../../../../shared/pki/io/trust.ts';
import {
  createIdentity,
  createKeyAndCsr,
  createRootCa,
  signCsr,
} from '../../../../shared/pki/io/x509.ts';
import { parseJoinToken } from '../../../../shared/pki/join-token.ts';
import type { Random } from '../../../../shared/random.ts';
import {
  clusterCredentials,
  clusterRootCredentials,
  openChannel,
  unary,
} from '../../../../shared/rpc/io/client.ts';
import type { InitialIdentity } from '../membership-ports.ts';
import { fetchRootCertificate } from './fetch-root.ts';

const DEADLINE_MS = 20_000; // Docker's timeout for a join.
const CANCEL_DEADLINE_MS = 10_000;

/** Creates a new cluster's root CA and the certificate of its first manager. */
export function createClusterIdentity(
  random: Random,
  nowMs: number,
  validityMs: number,
): InitialIdentity {
  const { certificatePem, keyPem } = createRootCa('swarm-ca', nowMs);
  const root = { clusterId: newId(random), certificatePem, keyPem };
  return restoreClusterIdentity(root, random, nowMs, validityMs);
}

/** Issues the certificate of a new first manager from an existing cluster's root CA. */
export function restoreClusterIdentity(
  root: Readonly<{ clusterId: string; certificatePem: string; keyPem: string }>,
  random: Random,
  nowMs: number,
  validityMs: number,
): InitialIdentity {
  // Validate the root CA, because a user may have supplied its key. Any expiry date is accepted.
  checkRoot(root.certificatePem, root.keyPem, 0);
  const nodeId = newId(random);
  const { clusterId } = root;
  const { keyPem, csrPem } = createKeyAndCsr();
  const certificatePem = signCsr({
    csrPem,
    caCertificatePem: root.certificatePem,
    caKeyPem: root.keyPem,
    nodeId,
    role: 'manager',
    clusterId,
    validityMs,
    nowMs,
  });
  return {
    nodeId,
    clusterId,
    identity: createIdentity(certificatePem, keyPem, root.certificatePem),
    rootCertificatePem: root.certificatePem,
    rootKeyPem: root.keyPem,
  };
}

export type Enrolled = Readonly<{
  nodeId: string;
  clusterId: string;
  role: 'manager' | 'worker';
  identity: TlsIdentity;
  managers: readonly Readonly<{ nodeId: string; address: string }>[];
  addressRanges: RangeSettings | undefined;
}>;

/**
 * Requests a node certificate from each manager in turn. The root CA digest in the join token authenticates the
 * managers. Throws `invalid-argument` for a malformed token, `permission-denied` if the cluster rejects it, and
 * `unavailable` if no manager responds.
 */
export async function enroll(
  remotes: readonly string[],
  token: string,
  availability: NodeAvailability,
  signal: AbortSignal,
  deadlineMs = DEADLINE_MS,
): Promise<Enrolled> {
  parseJoinToken(token);
  const failures: string[] = [];
  for (const target of remotes) {
    try {
      return await enrollAt(target, token, availability, { signal, deadlineMs });
    } catch (error) {
      if (isShoalError(error, 'deadline-exceeded'))
        failures.push(`${target}: no response within ${deadlineMs / 1_000} s`);
      else if (isShoalError(error, 'unavailable')) failures.push(`${target}: ${messageOf(error)}`);
      else throw error;
    }
  }
  throw new ShoalError('unavailable', `cannot reach any manager: ${failures.join('; ')}`);
}

async function enrollAt(
  target: string,
  token: string,
  availability: NodeAvailability,
  limits: Readonly<{ signal: AbortSignal; deadlineMs: number }>,
): Promise<Enrolled> {
  const rootsPem = await fetchRootCertificate({ target, token, ...limits });
  const { keyPem, csrPem } = createKeyAndCsr();
  const channel = openChannel(target, clusterRootCredentials(rootsPem));
  try {
    const answer: NodeCertificate = await unary(
      channel,
      CertificateAuthorityService.issueNodeCertificate,
      { token, csrPem, availability },
      { ...limits, mutates: true },
    );
    return {
      nodeId: answer.nodeId,
      clusterId: answer.clusterId,
      role: answer.role === NodeRole.MANAGER ? 'manager' : 'worker',
      identity: createIdentity(answer.certificatePem, keyPem, answer.rootCaPem || rootsPem),
      managers: answer.managers.map(({ nodeId, address }) => ({ nodeId, address })),
      addressRanges: answer.addressRanges?.ranges,
    };
  } finally {
    channel.close();
  }
}

/** Asks each manager in turn to remove the node that `enroll` has created. Throws the last manager's error. */
export async function cancelJoin(remotes: readonly string[], identity: TlsIdentity): Promise<void> {
  let failure: unknown;
  for (const target of remotes) {
    const channel = openChannel(target, clusterCredentials(new IdentityHolder(identity)));
    try {
      const options = { deadlineMs: CANCEL_DEADLINE_MS };
      await unary(channel, CertificateAuthorityService.cancelJoin, {}, options);
      return;
    } catch (error) {
      if (error instanceof NodeRemovedError) return;
      failure = error;
    } finally {
      channel.close();
    }
  }
  throw failure;
}
