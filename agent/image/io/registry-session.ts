import { isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import { type HttpRequest, type HttpResponse, readBody } from '../../host/http/io/http.ts';
import { type Challenge, supportedChallenges, tokenUrl } from '../auth.ts';
import type { RegistryAuth } from '../types.ts';
import type { RegistryHost } from './registry-host.ts';
import { honoringRetryAfter } from './throttling.ts';

/** Provides credentials when a registry requires them. */
export type CredentialSource = () => Promise<RegistryAuth | undefined>;

type Authorization = {
  readonly header: string;
  /** Index into the session's credential sources of the one that produced this Authorization header. */
  readonly source: number;
  /** Whether the registry has accepted this authorization before. If so, a rejection means that it has expired. */
  accepted: boolean;
};
/**
 * The result of authenticating with a registry. `refusal` is the token server's error response, which is more
 * informative than the registry's. Undefined means that no credentials are left to try.
 */
type Outcome = Authorization | Readonly<{ refusal: HttpResponse }> | undefined;

const MAX_TOKEN_BYTES = 1 << 20;

/** A short-lived session that sends authenticated requests for one repository of one registry. */
export class RegistrySession {
  readonly #host: RegistryHost;
  readonly #scope: string;
  readonly #fixedScope: boolean;
  readonly #sources: readonly CredentialSource[];
  /** The base URLs to try. After the first response, only the one that worked is kept. */
  #bases: readonly string[];
  #authorization: Promise<Outcome> = Promise.resolve(undefined);

  /**
   * `sources` are tried in order until the registry accepts one. With `fixedScope`, tokens are requested for `scope`
   * instead of the scope in the registry's challenge, so that one token covers reading and writing.
   */
  constructor(
    host: RegistryHost,
    scope: string,
    sources: readonly CredentialSource[],
    fixedScope = false,
  ) {
    this.#fixedScope = fixedScope;
    this.#host = host;
    this.#scope = scope;
    this.#sources = sources;
    this.#bases = host.bases;
  }

  /**
   * Sends a GET request for `path`, which must start with a slash. Error statuses are returned as responses. Throws
   * `unavailable` if there is no response.
   */
  get(
    path: string,
    headers: Readonly<Record<string, string>>,
    signal: AbortSignal,
  ): Promise<HttpResponse> {
    return this.send(path, { headers, signal });
  }

  /**
   * Like `get`, but for any method. `target` can also be a URL from the registry. Credentials are only sent to the
   * registry's own origin.
   */
  async send(target: string, request: HttpRequest): Promise<HttpResponse> {
    if (!target.startsWith('/')) {
      const { origin } = new URL(target);
      const isOwn = this.#bases.some((base) => new URL(base).origin === origin);
      return isOwn ? this.#sendAuthorized(target, request) : this.#fetch(target, request);
    }
    let failure: unknown;
    for (const base of this.#bases) {
      try {
        const response = await this.#sendAuthorized(`${base}${target}`, request);
        this.#bases = [base];
        return response;
      } catch (error) {
        if (!isShoalError(error, 'unavailable')) throw error;
        failure = error;
      }
    }
    throw failure;
  }

  async #sendAuthorized(url: string, request: HttpRequest): Promise<HttpResponse> {
    const { headers, signal } = request;
    for (;;) {
      const current = this.#authorization;
      const outcome = await current;
      const used = outcome !== undefined && 'header' in outcome ? outcome : undefined;
      const response = await this.#fetch(url, {
        ...request,
        headers: { ...headers, ...(used && { authorization: used.header }) },
      });
      // A challenge from the target of a redirect must not obtain this registry's credentials.
      if (new URL(response.url).origin !== new URL(url).origin) return response;
      // If the registry has accepted this Authorization header before, a 403 means missing permissions, and
      // authenticating again would not help.
      const refused =
        response.status === 401 || (response.status === 403 && used?.accepted === false);
      if (!refused) {
        if (used !== undefined) used.accepted = true;
        return response;
      }
      // Concurrent requests share one authentication.
      if (this.#authorization === current) {
        const next = this.#next(response, used, signal);
        next.catch(() => {
          if (this.#authorization === next) this.#authorization = Promise.resolve(undefined);
        });
        this.#authorization = next;
      }
      const next = await this.#authorization;
      if (next === undefined) return response;
      response.body.resume();
      if ('refusal' in next) return next.refusal;
    }
  }

  /**
   * Obtains the next authorization to try. A token can expire during a large transfer, and the same credentials are
   * then used for a new one.
   */
  async #next(
    { headers }: HttpResponse,
    used: Authorization | undefined,
    signal: AbortSignal,
  ): Promise<Outcome> {
    const challenges = supportedChallenges(headers['www-authenticate']);
    const [challenge] = challenges;
    const offersBasic = challenges.some(({ scheme }) => scheme === 'basic');
    let source = used === undefined ? 0 : used.accepted ? used.source : used.source + 1;
    if (used?.accepted === false && source >= this.#sources.length) return undefined;
    for (; ; source += 1) {
      const auth = await this.#sources[source]?.();
      const isLast = source + 1 >= this.#sources.length;
      if (auth?.registryToken) {
        if (/^[!-~]+$/.test(auth.registryToken)) {
          return { header: `Bearer ${auth.registryToken}`, source, accepted: false };
        }
        throw new ShoalError('invalid-argument', 'the registry token contains invalid characters');
      }
      if (challenge?.scheme === 'bearer') {
        const response = await this.#requestToken(challenge, auth, signal);
        if (response.status === 200) {
          const header = `Bearer ${await tokenOf(response, challenge.realm)}`;
          return { header, source, accepted: false };
        }
        const fallback = offersBasic ? basic(auth) : undefined;
        if (fallback === undefined && isLast) {
          // OAuth2 rejects an expired refresh token with 400.
          return { refusal: response.status === 400 ? { ...response, status: 401 } : response };
        }
        response.body.resume();
        if (fallback !== undefined) return { header: fallback, source, accepted: false };
      } else {
        const header = basic(auth);
        if (header !== undefined) return { header, source, accepted: false };
        if (isLast) return undefined;
      }
    }
  }

  async #requestToken(
    challenge: Challenge & { scheme: 'bearer' },
    auth: RegistryAuth | undefined,
    signal: AbortSignal,
  ): Promise<HttpResponse> {
    const scope = this.#fixedScope ? this.#scope : challenge.scope || this.#scope;
    const { username = '', password = '', identityToken = '' } = auth ?? {};
    const post = (grant: Readonly<Record<string, string>>) => {
      const form = { ...grant, service: challenge.service, scope, client_id: 'shoal' };
      return this.#fetch(challenge.realm, {
        method: 'POST',
        headers: { 'content-type': 'application/x-www-form-urlencoded' },
        body: new URLSearchParams(form).toString(),
        // The request body contains a password or refresh token, which must not be sent to the target of a redirect.
        redirect: 'manual',
        signal,
      });
    };
    if (identityToken !== '') {
      return post({ grant_type: 'refresh_token', refresh_token: identityToken });
    }
    const authorization = basic(auth);
    const headers: Record<string, string> = authorization ? { authorization } : {};
    const url = tokenUrl(challenge, scope, username || undefined);
    const response = await this.#fetch(url, { headers, signal });
    if (username === '' || (response.status !== 404 && response.status !== 405)) return response;
    // Some token servers only implement OAuth2.
    response.body.resume();
    return post({ grant_type: 'password', username, password });
  }

  #fetch(url: string, request: HttpRequest): Promise<HttpResponse> {
    const { http, throttling } = this.#host;
    return honoringRetryAfter(() => http.fetch(url, request), throttling, request.signal);
  }
}

function basic(auth: RegistryAuth | undefined): string | undefined {
  if (auth === undefined || auth.username === '') return undefined;
  return `Basic ${Buffer.from(`${auth.username}:${auth.password}`).toString('base64')}`;
}

async function tokenOf(response: HttpResponse, realm: string): Promise<string> {
  const body = await readBody(response, MAX_TOKEN_BYTES);
  try {
    const { token, access_token } = JSON.parse(body.toString()) as Record<string, unknown>;
    const given = token || access_token;
    if (typeof given === 'string') return given;
  } catch (error) {
    throw new ShoalError('unavailable', `${realm} returned no token: ${messageOf(error)}`);
  }
  throw new ShoalError('unavailable', `${realm} returned no token`);
}
