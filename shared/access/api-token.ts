// API tokens, and the HTTPS endpoint that accepts them.
//
// A token is `shoal-token-ID-SECRET.ROOT`, where ROOT is the digest of the cluster's root certificate, as in a join token.
// A token without ROOT is also valid, because managers store only the hash of the whole string.
import { organizationalUnit } from '../pki/roles.ts';

/** Path prefix of the Engine API on the dashboard's port. */
export const ENGINE_PREFIX = '/engine';

/** Returns the cluster's root certificates without authentication. The current root is the first one. */
export const ROOTS_PATH = '/roots.pem';

/** The TLS server name for which the dashboard's port presents the manager's node certificate. */
export const MANAGER_SERVER_NAME = organizationalUnit('manager');

const TOKEN = /^shoal-token-[0-9a-z]+-[0-9a-z]+(?:\.([0-9a-z]{50}))?$/;

export function isApiToken(text: string): boolean {
  return TOKEN.test(text);
}

export function withPinnedRoot(token: string, rootDigest: string): string {
  return `${token}.${rootDigest}`;
}

/** Returns the digest of the root certificate that a token pins, or undefined if it pins none. */
export function pinnedRoot(token: string): string | undefined {
  return TOKEN.exec(token)?.[1];
}

/** The port of `shoal cluster update --token-api`. */
export const TOKEN_API_PORT = 2378;
