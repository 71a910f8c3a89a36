// The JSON of `/users` and `/tokens`. Docker has no equivalent.

export type ScopeJson = Readonly<{ Prefixes: readonly string[]; Labels: readonly string[] }>;

export type PermissionsJson = ScopeJson & Readonly<{ Role: string; Hosts: boolean }>;

export type UserJson = PermissionsJson &
  Readonly<{
    ID?: string;
    Name: string;
    /** The number of the user's API tokens. */
    Tokens: number;
    /** The OpenID Connect account to which the user is bound. */
    ProviderAccount?: Readonly<{ Issuer: string; Subject: string }> | null;
    /** Whether a new user is the cluster's only user. */
    IsFirst?: boolean;
  }>;

export type TokenJson = ScopeJson &
  Readonly<{
    ID: string;
    Name: string;
    User: string;
    /** Empty if the token has the role of its user. */
    Role: string;
    ExpiresAt: string | null;
  }>;

export function scopeText({ Prefixes, Labels }: ScopeJson): string {
  const parts = [...Prefixes.map((prefix) => `${prefix}*`), ...Labels];
  return parts.length === 0 ? 'all' : parts.join(', ');
}
