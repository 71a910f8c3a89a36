/** The request method and the headers that identify the origin of a browser request. */
export type BrowserOrigin = Readonly<{
  method: string;
  /** The `Host` header, with the name and port that the browser used. */
  host: string | undefined;
  /** The `Origin` header. */
  origin: string | undefined;
  /** The `Sec-Fetch-Site` header. */
  site: string | undefined;
}>;

/** With the `__Host-` prefix, browsers accept the cookie only over HTTPS and only from this exact host name. */
const COOKIE = '__Host-shoal-session';
const PROVIDER_COOKIE = '__Host-shoal-provider';
const PROVIDER_SECONDS = 600;

/**
 * Reports whether a request comes from a page of this server, to prevent cross-site request forgery. Browsers also
 * attach the session cookie to requests from other pages, so those must be rejected. Sign-in requests need the same
 * check, or another page could sign its visitor in as a different user.
 */
export function isSameOrigin({ method, host, origin, site }: BrowserOrigin): boolean {
  if (host === undefined) return false;
  if (site !== undefined && site !== 'same-origin' && site !== 'none') return false;
  if (origin !== undefined) return origin === `https://${host}`;
  // Current browsers send `Origin` or `Sec-Fetch-Site` with every state-changing request.
  return method === 'GET' || method === 'HEAD' || site === 'same-origin';
}

/** Returns the `Set-Cookie` value for a session. Scripts cannot read the cookie. An empty secret deletes it. */
export function sessionCookie(secret: string, lifetimeMs: number): string {
  const seconds = secret === '' ? 0 : Math.max(0, Math.floor(lifetimeMs / 1_000));
  return `${COOKIE}=${secret}; Path=/; Max-Age=${seconds}; Secure; HttpOnly; SameSite=Strict`;
}

/**
 * Returns the `Set-Cookie` value that stores `ProviderPage.state` for ten minutes. The cookie is SameSite=Lax, because
 * the browser returns from the identity provider by a cross-site navigation.
 */
export function providerCookie(state: string): string {
  const seconds = state === '' ? 0 : PROVIDER_SECONDS;
  return `${PROVIDER_COOKIE}=${state}; Path=/; Max-Age=${seconds}; Secure; HttpOnly; SameSite=Lax`;
}

/** Returns the session secret from a `Cookie` header. */
export function sessionIn(cookies: string | undefined): string | undefined {
  return cookieIn(cookies, COOKIE);
}

export function providerStateIn(cookies: string | undefined): string | undefined {
  return cookieIn(cookies, PROVIDER_COOKIE);
}

function cookieIn(cookies: string | undefined, name: string): string | undefined {
  const pairs = (cookies ?? '').split(';').map((pair) => pair.trim());
  const found = pairs.find((pair) => pair.startsWith(`${name}=`));
  return found?.slice(name.length + 1) || undefined;
}

/** Returns the bearer token from an `Authorization` header. */
export function bearerIn(authorization: string | undefined): string | undefined {
  return /^Bearer +([^\s]+) *$/i.exec(authorization ?? '')?.[1];
}
