import type { AcmeSettings, IssuedCertificate } from '../../shared/gen/shoal/v1/certificates.ts';
import type { AcmeChallenge, HostCertificate } from '../../shared/gen/shoal/v1/ingress.ts';
import type { RouteCertificate } from '../../shared/gen/shoal/v1/objects.ts';
import type { ReadView } from '../store/types.ts';

export const CERTIFICATES_FEATURE = 'route-certificates';
/** The id of the ingress CA in the issuer table. */
export const INGRESS_CA_ID = 'cluster';

/** Returns the ACME settings, or undefined if ACME is disabled. */
export function acmeSettingsOf(view: Pick<ReadView, 'cluster'>): AcmeSettings | undefined {
  const settings = view.cluster()?.spec?.acme;
  return settings?.directory && settings.termsAccepted ? settings : undefined;
}

/** The state of a host name's certificate. It contains no keys. */
export type CertificateStatus = Readonly<{
  host: string;
  /** `cluster`, `acme` or `secret`, or empty if the host has no certificate. */
  source: string;
  issuer: string;
  /** 0 if the host has no certificate. */
  notAfterMs: number;
  /** Whether an ACME order is in progress. */
  pending: boolean;
  /** Why the host lacks the certificate that it should have, or why a renewal failed. Empty if there is no problem. */
  error: string;
  /** The time of the next retry or renewal, or 0 if none is scheduled. */
  nextAttemptAtMs: number;
}>;

/** Returns the certificate that the proxies present for a host name. */
export function servedCertificate(
  record: RouteCertificate | undefined,
): IssuedCertificate | undefined {
  return record?.local ?? record?.acme;
}

/** Returns the certificate status of a route's host name, as written in the route. */
export function certificateStatus(view: Pick<ReadView, 'get'>, host: string): CertificateStatus {
  const record = view.get('certificate', host);
  const served = servedCertificate(record);
  return {
    host,
    source: served?.source ?? '',
    issuer: served?.issuer ?? '',
    notAfterMs: served?.notAfterMs ?? 0,
    pending: record?.order !== undefined,
    error: record === undefined ? '' : problemOf(record),
    nextAttemptAtMs: record === undefined ? 0 : nextAttemptAtMs(record),
  };
}

function problemOf({ local, localError, failure, blocked, acme }: RouteCertificate): string {
  if (local?.source === 'secret') return localError;
  return failure?.message || (acme === undefined && localError) || blocked || localError;
}

function nextAttemptAtMs(record: RouteCertificate): number {
  const served = servedCertificate(record);
  if (served?.source === 'secret') return 0;
  const { failure, blocked, blockedUntilMs, order } = record;
  if (failure !== undefined || blocked !== '') {
    return Math.max(failure?.retryAtMs ?? 0, blockedUntilMs);
  }
  return order === undefined ? (served?.renewAtMs ?? 0) : 0;
}

/** Returns the assignment item `certificate/HOST`, or undefined if the host has no certificate or no route. */
export function hostCertificateOf(
  record: RouteCertificate | undefined,
): HostCertificate | undefined {
  const served = servedCertificate(record);
  if (record === undefined || served === undefined || record.unusedSinceMs > 0) return undefined;
  return { host: record.id, chainPem: served.chainPem, keyPem: served.keyPem };
}

/** Returns the assignment item `challenge/TOKEN`, or undefined if the host has no pending HTTP-01 challenge. */
export function httpChallengeOf(record: RouteCertificate | undefined): AcmeChallenge | undefined {
  const challenge = record?.order?.challenge;
  if (challenge?.type !== 'http-01') return undefined;
  return { token: challenge.token, keyAuthorization: challenge.response };
}
