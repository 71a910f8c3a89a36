/** The response of `GET /caller`. */
export type CallerJson = Readonly<{
  /** The user name, or `root` for the local socket. */
  Name: string;
  Role: 'viewer' | 'operator' | 'admin';
  /** The limits of the user and of the token. An object is in scope if it has a name prefix or a label of each limit. */
  Scope: readonly Readonly<{ Prefixes: readonly string[]; Labels: readonly string[] }>[];
  /** Whether the caller has the hosts permission. */
  UseHosts: boolean;
  /** How the request was authenticated. */
  Method: 'socket' | 'certificate' | 'token' | 'session';
}>;
