import { createHash, createPrivateKey, sign, verify, X509Certificate } from 'node:crypto';
import { messageOf, ShoalError } from '../../errors.ts';
import type { NodeTls } from '../../gen/shoal/v1/objects.ts';
import type { TlsIdentity } from '../identity.ts';
import { digestToken } from '../join-token.ts';
import { fromPem, toPem } from '../pem.ts';
import { recoveryStatement } from '../recovery.ts';
import { isIssuedByAny, rootDigest } from './x509.ts';

const CERTIFICATE = 'CERTIFICATE';
/**
 * Minimum remaining validity of a new root, as in Swarm. A root that expires sooner would have to be rotated again
 * right away.
 */
const MIN_ROOT_VALIDITY_MS = 365 * 24 * 3_600_000;

/** Splits a PEM bundle into its certificates. */
export function splitPem(pem: string): string[] {
  return fromPem(CERTIFICATE, pem).map((bytes) => toPem(CERTIFICATE, bytes));
}

/** Returns the digest of the first certificate's public key, in the same format as `rootDigest`. */
export function keyDigest(certificatePem: string): string {
  const key = new X509Certificate(certificatePem).publicKey;
  const bytes = key.export({ type: 'spki', format: 'der' });
  return digestToken(createHash('sha256').update(bytes).digest());
}

/** Returns the digests with which a node reports its TLS material to the managers. */
export function tlsFacts({ certificatePem, rootsPem }: TlsIdentity): NodeTls {
  const roots = splitPem(rootsPem);
  const issuer = roots.find((root) => isIssuedByAny(certificatePem, root));
  return {
    issuerDigest: issuer === undefined ? '' : rootDigest(issuer),
    rootDigests: roots.map(rootDigest),
    keyDigest: keyDigest(certificatePem),
  };
}

/** Signs a request for `CertificateAuthority.RecoverNodeCertificate`. */
export function signRecovery(csrPem: string, identity: TlsIdentity): Buffer {
  const { certificatePem, keyPem } = identity;
  const statement = recoveryStatement(csrPem, certificatePem);
  return sign('sha256', statement, { key: createPrivateKey(keyPem), dsaEncoding: 'der' });
}

/** Reports whether `signature` is a valid signature of `recoveryStatement` by the certificate's key. */
export function isRecoverySigned(
  csrPem: string,
  certificatePem: string,
  signature: Uint8Array,
): boolean {
  const key = new X509Certificate(certificatePem).publicKey;
  const statement = recoveryStatement(csrPem, certificatePem);
  try {
    return verify('sha256', statement, { key, dsaEncoding: 'der' }, signature);
  } catch {
    return false; // The signature is malformed.
  }
}

/**
 * Validates a user-supplied root certificate and its optional key. Throws ShoalError `invalid-argument` if the key does
 * not match, the certificate is not a self-signed ECDSA P-256 CA certificate, or it expires within a year.
 */
export function checkRoot(certificatePem: string, keyPem: string, nowMs: number): void {
  const refuse = (why: string, cause?: unknown) =>
    new ShoalError('invalid-argument', `the CA certificate cannot be used: ${why}`, { cause });
  let certificate: X509Certificate;
  try {
    certificate = new X509Certificate(certificatePem);
    if (keyPem !== '' && !certificate.checkPrivateKey(createPrivateKey(keyPem))) {
      throw new RangeError('the private key does not match the certificate');
    }
  } catch (error) {
    throw refuse(messageOf(error), error);
  }
  if (splitPem(certificatePem).length !== 1)
    throw refuse('the PEM data must be a single root certificate');
  if (!certificate.ca || !certificate.verify(certificate.publicKey)) {
    throw refuse('the certificate is not a self-signed CA certificate');
  }
  const { asymmetricKeyType, asymmetricKeyDetails } = certificate.publicKey;
  if (asymmetricKeyType !== 'ec' || asymmetricKeyDetails?.namedCurve !== 'prime256v1') {
    throw refuse('the certificate key must be ECDSA on P-256');
  }
  if (Date.parse(certificate.validTo) < nowMs + MIN_ROOT_VALIDITY_MS) {
    throw refuse('the certificate expires in less than a year');
  }
}
