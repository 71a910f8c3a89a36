import { messageOf, ShoalError } from '../errors.ts';
import type { AuthMethod, Caller } from './caller.ts';

/** The RPC metadata key that identifies the user on whose behalf this host makes a call. */
export const CLAIM_KEY = 'shoal-caller';

/**
 * The identity on whose behalf a host calls the managers. The managers look up its permissions themselves, so a claim
 * can only reduce the host's own permissions.
 */
export type Claim = Readonly<{
  way: Exclude<AuthMethod, 'socket'>;
  name: string;
  /** The ID of the token or session, or empty for a certificate. */
  credentialId: string;
  from: string;
}>;

/**
 * Returns the metadata for calls on behalf of `caller`. Returns undefined for the local socket, which acts as the host
 * itself.
 */
export function claimOf(caller: Caller): Readonly<Record<string, string>> | undefined {
  const { way, name, credentialId, from } = caller;
  if (way === 'socket') return undefined;
  // Metadata must be ASCII, but certificate names can contain any character.
  return { [CLAIM_KEY]: encodeURIComponent(JSON.stringify([way, name, credentialId, from])) };
}

/**
 * Parses the output of `claimOf`. Throws ShoalError `unauthenticated` for malformed input, which must never be treated
 * as the absence of a claim.
 */
export function parseClaim(text: string): Claim {
  const [way, name, credentialId, from] = partsOf(text);
  const isKnown = way === 'certificate' || way === 'token' || way === 'session';
  if (isKnown && name !== undefined && credentialId !== undefined && from !== undefined) {
    return { way, name, credentialId, from };
  }
  throw new ShoalError('unauthenticated', 'cannot parse the caller identity of the request');
}

function partsOf(text: string): (string | undefined)[] {
  try {
    const parts: unknown = JSON.parse(decodeURIComponent(text));
    if (!Array.isArray(parts)) return [];
    return parts.map((part) => (typeof part === 'string' ? part : undefined));
  } catch (cause) {
    throw new ShoalError(
      'unauthenticated',
      `cannot parse the caller identity of the request: ${messageOf(cause)}`,
      { cause },
    );
  }
}
