import { createPublicKey, type KeyObject, verify } from 'node:crypto';
import { ShoalError } from '../../../../shared/errors.ts';

/** Parses a PEM public key such as `cosign.pub`. Throws `invalid-argument` unless it is an ECDSA P-256 key. */
export function publicKey(pem: string): KeyObject {
  const refuse = (cause?: unknown) =>
    new ShoalError('invalid-argument', 'not a PEM-encoded ECDSA P-256 public key', { cause });
  // Node would also accept a private key, or a certificate without checking its validity period.
  if (!/^\s*-----BEGIN PUBLIC KEY-----/.test(pem)) throw refuse();
  let key: KeyObject;
  try {
    key = createPublicKey(pem);
  } catch (error) {
    throw refuse(error);
  }
  if (key.asymmetricKeyDetails?.namedCurve !== 'prime256v1') throw refuse();
  return key;
}

/** Reports whether `signature` (base64-encoded DER) is a valid signature of the payload by this key. */
export function isSignedBy(pem: string, payload: Uint8Array, signature: string): boolean {
  return verify('sha256', payload, publicKey(pem), Buffer.from(signature, 'base64'));
}
