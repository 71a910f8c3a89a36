import type { ProviderSettings } from './provider.ts';

export type Claims = Readonly<Record<string, unknown>>;

/**
 * Reports whether the ID token lacks a claim that the sign-in needs. OpenID Connect guarantees only the subject claim.
 */
export function needsUserInfo(
  { claim, groups, groupsClaim }: ProviderSettings,
  idToken: Claims,
): boolean {
  const needed = [
    claim,
    ...(claim === 'email' ? ['email_verified'] : []),
    ...(groups.length > 0 ? [groupsClaim] : []),
  ];
  return needed.some((name) => (idToken[name] ?? undefined) === undefined);
}

/**
 * Fills in the claims that the ID token lacks from the UserInfo response. `email_verified` applies only to the email
 * address from the same source, never to a different address from the other source.
 */
export function mergeClaims(idToken: Claims, userInfo: Claims): Claims {
  const present = Object.entries(idToken).filter(([, value]) => (value ?? undefined) !== undefined);
  const merged = { ...userInfo, ...Object.fromEntries(present) };
  const verifiedClaims = [idToken, userInfo]
    .filter(({ email }) => (email ?? merged.email) === merged.email)
    .flatMap(({ email_verified }) => email_verified ?? []);
  // If the ID token and UserInfo disagree on whether the same email address is verified, treat it as unverified.
  const isVerified =
    verifiedClaims.length > 0 && verifiedClaims.every((each) => String(each) === 'true');
  return { ...merged, email_verified: isVerified };
}
