import type { Caller } from '../../../shared/access/caller.ts';

/** A credential that accompanies each request. */
export type Credential =
  /** The token from `Authorization: Bearer SECRET`. */
  | Readonly<{ kind: 'token'; secret: string }>
  /** The secret from the cookie that `sessionCookie` set. */
  | Readonly<{ kind: 'session'; secret: string }>
  /** The common name of a client certificate that TLS has verified. */
  | Readonly<{ kind: 'certificate'; name: string }>;

/** A credential that starts a session. */
export type SignIn =
  | Readonly<{ kind: 'password'; name: string; password: string }>
  /** A single-use link from `shoal user link`, which is valid for a few minutes. */
  | Readonly<{ kind: 'link'; secret: string }>
  /**
   * The response from the identity provider: the full URL to which it redirected the browser, and `ProviderPage.state`.
   */
  | Readonly<{ kind: 'provider'; url: string; state: string }>;

export type PasswordChange = Readonly<{ name: string; password: string; wanted: string }>;

/** The identity provider's sign-in page, to which the browser is redirected. */
export type ProviderPage = Readonly<{
  url: string;
  /** Value that the `providerCookie` cookie must hold until the browser returns from the identity provider. */
  state: string;
}>;

export type Session = Readonly<{ secret: string; caller: Caller; expiresAtMs: number }>;

/**
 * Authenticates credentials and manages sessions. `from` is the client's address, which is used for the audit log and
 * to throttle guessing.
 */
export interface Authenticator {
  /**
   * Returns the caller for a credential. Throws ShoalError `unauthenticated` if the credential is wrong, expired or
   * revoked, and `unavailable` if no manager can verify it.
   */
  identify(credential: Credential, from: string, signal?: AbortSignal): Promise<Caller>;
  /** Starts a session. Throws ShoalError `unauthenticated`, or `resource-exhausted` after too many failures. */
  signIn(proof: SignIn, from: string, signal?: AbortSignal): Promise<Session>;
  /** Changes the password, ends all sessions of the user, and starts a new one. Throws the same errors as `signIn`. */
  changePassword(change: PasswordChange, from: string, signal?: AbortSignal): Promise<Session>;
  /** Reports whether the cluster has an identity provider, without contacting the provider. */
  hasProvider(signal?: AbortSignal): Promise<boolean>;
  /**
   * Starts a sign-in at the identity provider, or returns undefined if the cluster has none. `redirectUrl` is the URL
   * on this server to which the browser returns.
   */
  beginProviderSignIn(redirectUrl: string, signal?: AbortSignal): Promise<ProviderPage | undefined>;
  /** Ends a session. It is not an error if the session has already ended. */
  signOut(secret: string, signal?: AbortSignal): Promise<void>;
}
