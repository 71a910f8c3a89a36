import { isShoalError, ShoalError } from '../../../../shared/errors.ts';
import {
  CertificateAuthorityService,
  type NodeCertificate,
} from '../../../../shared/gen/shoal/v1/ca.ts';
import type { TlsIdentity } from '../../../../shared/pki/identity.ts';
import { IdentityHolder } from '../../../../shared/pki/identity.ts';
import { signRecovery } from '../../../../shared/pki/io/trust.ts';
import { createIdentity, createKeyAndCsr } from '../../../../shared/pki/io/x509.ts';
import {
  type Channel,
  clusterCredentials,
  localCredentials,
  openChannel,
  unary,
} from '../../../../shared/rpc/io/client.ts';

const RENEW_TIMEOUT_MS = 10_000;

/**
 * Requests a new certificate from each manager in turn. If the current certificate is rejected, the node authenticates
 * with a signature from its key instead. Throws the last manager's error, or `unavailable` if no manager is known.
 */
export async function renewCertificate(
  identity: TlsIdentity,
  targets: readonly string[],
  signal: AbortSignal,
): Promise<TlsIdentity> {
  const { keyPem, csrPem } = createKeyAndCsr();
  let last: unknown = new ShoalError('unavailable', 'no manager address is known');
  for (const target of targets) {
    const channel = openChannel(
      target,
      target.startsWith('unix:')
        ? localCredentials()
        : clusterCredentials(new IdentityHolder(identity)),
      // Do not reuse a connection that was opened with a different certificate.
      { 'grpc.use_local_subchannel_pool': 1 },
    );
    try {
      const answer = await requestCertificate(channel, identity, csrPem, signal);
      const rootsPem = answer.rootCaPem || identity.rootsPem;
      return createIdentity(answer.certificatePem, keyPem, rootsPem);
    } catch (error) {
      last = error;
    } finally {
      channel.close();
    }
  }
  throw last;
}

async function requestCertificate(
  channel: Channel,
  identity: TlsIdentity,
  csrPem: string,
  signal: AbortSignal,
): Promise<NodeCertificate> {
  const { renewNodeCertificate, recoverNodeCertificate } = CertificateAuthorityService;
  const options = { signal, deadlineMs: RENEW_TIMEOUT_MS };
  try {
    return await unary(channel, renewNodeCertificate, { csrPem }, options);
  } catch (error) {
    if (!isShoalError(error, 'unauthenticated')) throw error;
    const { certificatePem } = identity;
    const signature = signRecovery(csrPem, identity);
    return unary(channel, recoverNodeCertificate, { csrPem, certificatePem, signature }, options);
  }
}
