import { ShoalError } from '../errors.ts';
import type { Random } from '../random.ts';

/**
 * A join token in Swarm's format, `SWMTKN-1-<digest>-<secret>`. The digest is the SHA-256 of the root certificate's DER
 * bytes, and lets a joining node verify the cluster before it trusts anything. The 128-bit secret determines the node's
 * role. Both are in base 36 and padded to a fixed length.
 */
export type JoinToken = Readonly<{
  /** 50 characters of [0-9a-z]; see rootDigest(). */
  rootDigest: string;
  /** 25 characters of [0-9a-z]. */
  secret: string;
  /** Optional node labels in hex, appended to the secret. See `io/labelled-token.ts`. */
  grant?: string;
}>;

export const MAX_GRANT_BYTES = 512;

const PREFIX = 'SWMTKN-1-';
const DIGEST_LENGTH = 50;
const SECRET_LENGTH = 25;
const SECRET_BYTES = 16;
const PATTERN = new RegExp(
  `^${PREFIX}([0-9a-z]{50})-([0-9a-z]{25})((?:[0-9a-f]{2}){2,${MAX_GRANT_BYTES}})?$`,
);

/** Parses a join token. Throws ShoalError `invalid-argument` with a message that never contains the token. */
export function parseJoinToken(text: string): JoinToken {
  const [, rootDigest, secret, grant] = PATTERN.exec(text.trim()) ?? [];
  if (rootDigest === undefined || secret === undefined) {
    throw new ShoalError(
      'invalid-argument',
      'token: not a join token: expected SWMTKN-1-, 50 characters, a dash and 25 characters, ' +
        'as printed by `shoal cluster join-token`',
    );
  }
  return { rootDigest, secret, ...(grant && { grant }) };
}

export function formatJoinToken(token: JoinToken): string {
  return `${PREFIX}${token.rootDigest}-${token.secret}${token.grant ?? ''}`;
}

export function newJoinSecret(random: Random): string {
  return secretOf(random.bytes(SECRET_BYTES));
}

/** Encodes the first 16 bytes as a join secret. */
export function secretOf(bytes: Uint8Array): string {
  return toBase36(bytes.subarray(0, SECRET_BYTES), SECRET_LENGTH);
}

/** Encodes a 32-byte SHA-256 hash as the digest part of a token. */
export function digestToken(sha256: Uint8Array): string {
  return toBase36(sha256, DIGEST_LENGTH);
}

/** Compares two secrets in constant time. The duration depends only on their length. */
export function sameSecret(a: string, b: string): boolean {
  let difference = a.length ^ b.length;
  for (let i = 0; i < a.length; i++) difference |= a.charCodeAt(i) ^ b.charCodeAt(i % b.length);
  return difference === 0;
}

function toBase36(bytes: Uint8Array, length: number): string {
  let value = 0n;
  for (const byte of bytes) value = (value << 8n) | BigInt(byte);
  return value.toString(36).padStart(length, '0');
}
