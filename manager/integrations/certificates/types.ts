import type { AcmeSettings } from '../../../shared/gen/shoal/v1/certificates.ts';
import type { CertificateBundle } from '../../../shared/pki/bundle.ts';
import type { SigningRoot } from '../../model/nodes/trust.ts';
import type { BundleReader } from '../../model/routes/certificate-secret.ts';

/** The cryptographic operations. `shared/pki/io/ingress-ca.ts` describes them. */
export interface CertificateTools {
  createKey(): string;
  allowsIntermediate(rootPem: string): boolean;
  createCa(root: SigningRoot | undefined, nowMs: number): SigningRoot;
  issue(host: string, ca: SigningRoot | undefined, nowMs: number): CertificateBundle;
  readBundle: BundleReader;
}

export type RemoteOrder = Readonly<{
  /** pending, ready, processing, valid or invalid (RFC 8555, section 7.1.6). */
  status: string;
  authorizationUrl: string;
  finalizeUrl: string;
  certificateUrl: string;
  /** The CA's explanation for an invalid order, or an empty string. */
  error: string;
  /** The polling interval that the CA requests, or 0. */
  retryAfterMs: number;
}>;

export type RemoteChallenge = Readonly<{
  type: string;
  url: string;
  token: string;
  status: string;
  /** The key authorization for http-01, or the value of the TXT record for dns-01. */
  response: string;
  error: string;
}>;

export type RemoteAuthorization = Readonly<{
  status: string;
  challenges: readonly RemoteChallenge[];
}>;

/** The period in which the CA suggests renewing a certificate (RFC 9773). */
export type RenewalInfo = Readonly<{
  startMs: number;
  endMs: number;
  /** A page that explains the period, or an empty string. */
  explanationUrl: string;
  /** The polling interval that the CA requests, or 0. */
  retryAfterMs: number;
}>;

/** The requests of RFC 8555 for one account. Each method throws AcmeError if the CA rejects a request. */
export interface AcmeClient {
  /** Registers the account, or updates the account that has the same key, and returns its URL. */
  register(): Promise<string>;
  /** Reports whether the CA has an account for the key that can no longer be used. */
  isDeactivated(): Promise<boolean>;
  /** Returns the URL of an unfinished order for the host, if the CA lists the account's orders and has one. */
  findOrder(host: string): Promise<string | undefined>;
  /** Returns the URL of a new order. `replacedPem` is the chain that the order renews. */
  createOrder(host: string, replacedPem?: string): Promise<string>;
  order(url: string): Promise<RemoteOrder>;
  authorization(url: string): Promise<RemoteAuthorization>;
  /** Asks the CA to validate a challenge. */
  validate(challengeUrl: string): Promise<void>;
  finalize(order: RemoteOrder, host: string, keyPem: string): Promise<void>;
  /** Returns the certificate chain of a valid order. */
  download(order: RemoteOrder): Promise<string>;
  /** Reports whether the CA suggests renewal times. Like `renewalInfo`, it needs no account. */
  hasRenewalInfo(): Promise<boolean>;
  /** Returns the CA's suggestion for a chain's leaf, or undefined if the response has no valid window. */
  renewalInfo(chainPem: string): Promise<RenewalInfo | undefined>;
}

export type AcmeAccount = Readonly<{
  settings: AcmeSettings;
  keyPem: string;
  /** Empty if the account is not registered yet. */
  url: string;
  /** The base64url HMAC key for external account binding, or an empty string. */
  eabKey: string;
}>;

/** Returns a client whose requests are cancelled by `signal`. */
export type OpenAcme = (account: AcmeAccount, signal: AbortSignal) => Promise<AcmeClient>;

/** An error response from an ACME server. */
export class AcmeError extends Error {
  override readonly name = 'AcmeError';
  readonly status: number;
  /** The problem type without its URN prefix, such as `rateLimited`. */
  readonly type: string;
  readonly retryAfterMs: number;

  constructor(
    message: string,
    { status, type, retryAfterMs }: Pick<AcmeError, 'status' | 'type' | 'retryAfterMs'>,
  ) {
    super(message);
    this.status = status;
    this.type = type;
    this.retryAfterMs = retryAfterMs;
  }
}

/** Reports whether the CA rejected a request that would fail again if it were repeated. */
export function isRejection(error: unknown): error is AcmeError {
  if (!(error instanceof AcmeError) || error.type === 'badNonce') return false;
  return error.status >= 400 && error.status < 500 && error.status !== 429;
}

/** The operator's executable that creates and removes TXT records. It resolves with an error message, or undefined. */
export interface DnsProgram {
  call(
    action: 'present' | 'cleanup',
    input: Readonly<{ text: string; secret: string }>,
    signal: AbortSignal,
  ): Promise<string | undefined>;
}
