import { createPrivateKey, sign, verify, X509Certificate } from 'node:crypto';
import { messageOf, ShoalError } from '../../errors.ts';
import { ImageClaim, type ImageTicket } from '../../gen/shoal/v1/dispatcher.ts';
import type { TlsIdentity } from '../identity.ts';
import { isIssuedByAny, parseCertificate } from './x509.ts';

/** A domain separation prefix, so that the signature is not valid for any other purpose. */
const PURPOSE = 'shoal: read an image from a node\n';

/** Signs a ticket that allows reading an image from a node. `identity` must be that of a manager. */
export function signImageTicket(claim: ImageClaim, identity: TlsIdentity): ImageTicket {
  const bytes = Buffer.from(ImageClaim.encode(claim).finish());
  const key = { key: createPrivateKey(identity.keyPem), dsaEncoding: 'der' } as const;
  return {
    claim: bytes,
    signature: sign('sha256', statement(bytes), key),
    certificatePem: identity.certificatePem,
  };
}

/**
 * Verifies a ticket and returns its claim and the manager that issued it. Throws ShoalError `permission-denied` if it
 * has expired or was not signed by a manager of the same cluster as `identity`.
 */
export function readImageTicket(
  { claim, signature, certificatePem }: ImageTicket,
  identity: TlsIdentity,
  nowMs: number,
): Readonly<{ claim: ImageClaim; managerId: string }> {
  try {
    const { nodeId, role, clusterId, notAfterMs } = parseCertificate(certificatePem);
    const isManager = role === 'manager' && clusterId === identity.holder.clusterId;
    if (!isManager || notAfterMs < nowMs || !isIssuedByAny(certificatePem, identity.rootsPem)) {
      throw new Error('the signing certificate does not belong to a manager of this cluster');
    }
    const key = new X509Certificate(certificatePem).publicKey;
    if (!verify('sha256', statement(claim), { key, dsaEncoding: 'der' }, signature)) {
      throw new Error('the ticket signature is invalid');
    }
    const granted = ImageClaim.decode(claim);
    if (granted.untilMs < nowMs) throw new Error('the ticket has expired');
    return { claim: granted, managerId: nodeId };
  } catch (error) {
    const why = `invalid image transfer ticket: ${messageOf(error)}`;
    throw new ShoalError('permission-denied', why, { cause: error });
  }
}

function statement(claim: Uint8Array): Buffer {
  return Buffer.concat([Buffer.from(PURPOSE), claim]);
}
