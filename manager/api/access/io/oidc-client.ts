import type { Configuration } from 'openid-client';
import { messageOf, ShoalError } from '../../../../shared/errors.ts';
import { mergeClaims, needsUserInfo } from '../claims.ts';
import { clientAuthMethods } from '../client-auth.ts';
import { isLoopback, type OidcClient, type ProviderSettings } from '../provider.ts';

/** The timeout for each request to the identity provider, in seconds. */
const TIMEOUT = 10;

/** The state that is needed to finish a sign-in. The browser stores it, so that any manager can finish the sign-in. */
type Pending = Readonly<{ verifier: string; state: string; nonce: string }>;

/** Loads openid-client on demand, because most clusters never use it. */
const library = () => import('openid-client');

export const oidcClient: OidcClient = {
  async begin(settings, _secret, redirectUrl) {
    const oidc = await library();
    const provider = await discover(settings);
    const pending: Pending = {
      verifier: oidc.randomPKCECodeVerifier(),
      state: oidc.randomState(),
      nonce: oidc.randomNonce(),
    };
    const url = oidc.buildAuthorizationUrl(provider, {
      redirect_uri: redirectUrl,
      scope: scopeFor(settings, provider.serverMetadata().scopes_supported),
      code_challenge: await oidc.calculatePKCECodeChallenge(pending.verifier),
      code_challenge_method: 'S256',
      state: pending.state,
      nonce: pending.nonce,
    });
    return {
      url: url.href,
      state: Buffer.from(JSON.stringify(pending)).toString('base64url'),
    };
  },

  async finish(settings, secret, { url, state }) {
    const oidc = await library();
    const { verifier, ...expected } = parsePending(state);
    const provider = await discover(settings);
    try {
      const tokens = await withClientAuth(provider, settings, secret, (client) =>
        oidc.authorizationCodeGrant(client, new URL(url), {
          pkceCodeVerifier: verifier,
          expectedState: expected.state,
          expectedNonce: expected.nonce,
          idTokenExpected: true,
        }),
      );
      const proved = tokens.claims();
      if (proved === undefined) return {};
      const hasUserInfo = provider.serverMetadata().userinfo_endpoint !== undefined;
      if (!hasUserInfo || !needsUserInfo(settings, proved)) return proved;
      // fetchUserInfo() rejects a response whose subject differs from the ID token's.
      const userInfo = await oidc.fetchUserInfo(provider, tokens.access_token, proved.sub);
      return mergeClaims(proved, userInfo);
    } catch (cause) {
      const { status, error } = rejectionOf(cause);
      const detail = error ?? (status === undefined ? '' : `status ${status}`);
      const why = `the identity provider did not confirm the sign-in: ${messageOf(cause)}${detail && ` (${detail})`}`;
      throw new ShoalError('unauthenticated', why, { cause });
    }
  },
};

/** Sends a token request. If the provider rejects the client, repeats it with the other authentication method. */
async function withClientAuth<T>(
  provider: Configuration,
  { issuer, clientId, clientAuth }: ProviderSettings,
  secret: string,
  request: (client: Configuration) => Promise<T>,
): Promise<T> {
  if (secret === '') return await request(provider);
  const oidc = await library();
  const metadata = provider.serverMetadata();
  const methods = clientAuth
    ? [clientAuth]
    : clientAuthMethods(metadata.token_endpoint_auth_methods_supported);
  let firstError: unknown;
  for (const method of methods) {
    const auth = method === 'client_secret_basic' ? oidc.ClientSecretBasic : oidc.ClientSecretPost;
    const client = new oidc.Configuration(metadata, clientId, secret, auth(secret));
    client.timeout = TIMEOUT;
    if (isLoopback(new URL(issuer))) oidc.allowInsecureRequests(client);
    try {
      return await request(client);
    } catch (cause) {
      const { status, error } = rejectionOf(cause);
      if (![400, 401, 403].includes(status ?? 0) || error === 'invalid_grant') throw cause;
      firstError ??= cause;
    }
  }
  throw firstError;
}

/** Returns the HTTP status and OAuth error code of an openid-client error, if it has them. */
function rejectionOf(thrown: unknown): { status: number | undefined; error: string | undefined } {
  if (!(thrown instanceof Error)) return { status: undefined, error: undefined };
  const response = thrown.cause instanceof Response ? thrown.cause : thrown;
  return {
    status: 'status' in response ? Number(response.status) : undefined,
    error: 'error' in thrown ? String(thrown.error).slice(0, 100) : undefined,
  };
}

/**
 * Returns the OAuth scopes to request. Some providers return groups only for the `groups` scope, and others reject
 * scopes that they do not support.
 */
function scopeFor({ groups }: ProviderSettings, supported: readonly string[] = []): string {
  const basic = 'openid email profile';
  return groups.length > 0 && supported.includes('groups') ? `${basic} groups` : basic;
}

/** Fetches the provider's discovery document. It is not cached, because providers rotate their keys. */
async function discover({ issuer, clientId }: ProviderSettings) {
  const oidc = await library();
  const url = new URL(issuer);
  try {
    return await oidc.discovery(url, clientId, undefined, oidc.None(), {
      timeout: TIMEOUT,
      execute: isLoopback(url) ? [oidc.allowInsecureRequests] : [],
    });
  } catch (cause) {
    const why = `cannot reach the identity provider at ${issuer}: ${messageOf(cause)}`;
    throw new ShoalError('unavailable', why, { cause });
  }
}

function parsePending(state: string): Pending {
  try {
    const { verifier, state: own, nonce } = JSON.parse(Buffer.from(state, 'base64url').toString());
    if ([verifier, own, nonce].every((part) => typeof part === 'string' && part !== '')) {
      return { verifier, state: own, nonce };
    }
  } catch (cause) {
    throw new ShoalError('unauthenticated', 'the sign-in state is invalid', { cause });
  }
  throw new ShoalError('unauthenticated', 'the sign-in state is invalid: sign in again');
}
