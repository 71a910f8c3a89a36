import { ShoalError } from '../../../shared/errors.ts';
import type { SourceAuth } from '../../../shared/gen/shoal/v1/autoscale.ts';
import { decodeText } from '../../../shared/text/decode.ts';

/** Returns the current content of a cluster secret, or undefined if it does not exist. */
export type SecretLookup = (name: string) => Uint8Array | undefined;

/** The credentials for an external system. Unset fields are empty strings. */
export type Credentials = Readonly<{
  username: string;
  password: string;
  token: string;
  /** Root certificates in PEM format. */
  ca: string;
  /** A NATS credentials file or a bare NKey seed. */
  credentials: string;
  /** A client certificate and its private key in PEM format. */
  certificate: string;
}>;

/**
 * Reads the secrets that `auth` refers to. A trailing newline is stripped, because editors add one to files. Throws
 * ShoalError `not-found` with the name of a missing secret, or `invalid-argument` if a secret is not text.
 */
export function credentialsOf(auth: SourceAuth | undefined, secret: SecretLookup): Credentials {
  const read = (name: string): string => {
    if (name === '') return '';
    const data = secret(name);
    if (data === undefined) {
      throw new ShoalError(
        'not-found',
        `secret ${name} not found: create it, or correct the name in auth`,
      );
    }
    return decodeText(data, `secret ${name}`).replace(/\n$/, '');
  };
  return {
    username: auth?.username ?? '',
    password: read(auth?.passwordSecret ?? ''),
    token: read(auth?.tokenSecret ?? ''),
    ca: read(auth?.caSecret ?? ''),
    credentials: read(auth?.credentialsSecret ?? ''),
    certificate: read(auth?.certificateSecret ?? ''),
  };
}

/** Returns the strings to redact from messages. */
export function secretsToRedact({ password, token, credentials }: Credentials): string[] {
  const seeds = credentials.match(NKEY_SEED) ?? [];
  return [password, token, ...seeds].filter((text) => text !== '');
}

/** Matches a NATS private key (an NKey seed) in base32. */
const NKEY_SEED = /\bS[A-Z2-7]{57}\b/g;
