// The decisions of ACME Renewal Information (RFC 9773), with which a CA suggests when to renew a certificate.
import type { IssuedCertificate, OrderAttempt } from '../../../shared/gen/shoal/v1/certificates.ts';
import { renewalIdentityOf } from '../../../shared/pki/certificate.ts';
import { fromPem } from '../../../shared/pki/pem.ts';
import type { Random } from '../../../shared/random.ts';
import type { RenewalInfo } from './types.ts';

/**
 * The minimum age at which a certificate is renewed, by the number of certificates that its name received in the last
 * week. It prevents a loop of orders if the CA always suggests a time in the past.
 */
const MIN_AGE_MINUTES = [0, 0, 2, 30, 180, 720];
/** The part of the lifetime after which a certificate is renewed, even if the CA suggests a later time. */
const LATEST_RENEWAL = 5 / 6;

/** Returns the identifier of a chain's leaf (section 4.1), or undefined if the leaf does not name its issuer's key. */
export function certificateId(chainPem: string): string | undefined {
  const [leaf] = fromPem('CERTIFICATE', chainPem);
  const encode = (bytes: Uint8Array) => Buffer.from(bytes).toString('base64url');
  try {
    const identity = leaf && renewalIdentityOf(leaf);
    return identity && `${encode(identity.authorityKeyId)}.${encode(identity.serial)}`;
  } catch (error) {
    // OpenSSL accepts encodings that the strict parser rejects. Such a certificate must still be renewed.
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}

/** Returns the time of renewal for a suggested window. The current time of renewal is kept while it is in the window. */
export function suggestedRenewalTime(
  { renewAtMs, notBeforeMs, notAfterMs, origin }: IssuedCertificate,
  attempts: readonly OrderAttempt[],
  { startMs, endMs }: Pick<RenewalInfo, 'startMs' | 'endMs'>,
  { nowMs, random }: Readonly<{ nowMs: number; random: Random }>,
): number {
  if (startMs <= renewAtMs && renewAtMs <= endMs) return renewAtMs;
  const issued = attempts.filter((one) => one.issued && one.directory === origin);
  const minAgeMs = (MIN_AGE_MINUTES.slice(0, issued.length + 1).at(-1) ?? 0) * 60_000;
  const earliestMs = Math.max(nowMs, (issued.at(-1)?.endedAtMs ?? 0) + minAgeMs);
  const latestMs = Math.max(renewAtMs, notBeforeMs + (notAfterMs - notBeforeMs) * LATEST_RENEWAL);
  const chosenMs = startMs + random.next() * (endMs - startMs);
  return Math.round(Math.min(Math.max(chosenMs, earliestMs), latestMs));
}
