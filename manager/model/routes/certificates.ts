import type {
  AcmeSettings,
  CertificateState,
  IssuedCertificate,
} from '../../../shared/gen/shoal/v1/certificates.ts';
import type { AcmeChallenge, HostCertificate } from '../../../shared/gen/shoal/v1/ingress.ts';
import type { RouteCertificate } from '../../../shared/gen/shoal/v1/objects.ts';
import { shortHash } from '../../../shared/text/short-hash.ts';
import type { ReadView } from '../../store/types.ts';

/** The id of the ingress CA in the issuer table. */
export const INGRESS_CA_ID = 'cluster';

/** Returns the ACME settings, or undefined if ACME is disabled. */
export function acmeSettingsOf(view: Pick<ReadView, 'cluster'>): AcmeSettings | undefined {
  const settings = view.cluster()?.spec?.acme;
  return settings?.directory && settings.termsAccepted ? settings : undefined;
}

export type CertificateStatus = Readonly<
  Pick<
    CertificateState,
    'host' | 'source' | 'issuer' | 'notAfterMs' | 'pending' | 'error' | 'nextAttemptAtMs'
  >
>;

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

/** Returns the status with the details that the certificate API and `shoal doctor` need. */
export function certificateState(view: Pick<ReadView, 'get'>, host: string): CertificateState {
  const record = view.get('certificate', host);
  const served = servedCertificate(record);
  return {
    ...certificateStatus(view, host),
    renewalRequested: record?.renewalRequested ?? false,
    blocked: Boolean(record?.blocked),
    failed: record?.failure !== undefined,
    alertAtMs: served === undefined ? 0 : expiryAlertAtMs(served),
    id: served && shortHash(served.chainPem),
  };
}

/** Returns when a certificate counts as expiring. For one that Shoal renews, that is halfway from its due date to its expiry. */
export function expiryAlertAtMs({ source, renewAtMs, notAfterMs }: IssuedCertificate): number {
  return source === 'secret' ? renewAtMs : Math.round((renewAtMs + notAfterMs) / 2);
}

function problemOf({ local, localError, failure, blocked }: RouteCertificate): string {
  if (local?.source === 'secret') return localError;
  return [blocked, failure?.message].filter(Boolean).join('; ') || localError;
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
