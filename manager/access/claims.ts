import type { ProviderSettings } from './provider.ts';

export type Claims = Readonly<Record<string, unknown>>;

/** Reports whether the ID token lacks a claim that the sign-in needs. Only the subject is guaranteed to be there. */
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
 * Fills in the claims that the ID token lacks from the UserInfo response. `email_verified` from one source never
 * applies to a different address from the other.
 */
export function mergeClaims(idToken: Claims, userInfo: Claims): Claims {
  const present = Object.entries(idToken).filter(([, value]) => (value ?? undefined) !== undefined);
  const merged = { ...userInfo, ...Object.fromEntries(present) };
  const verdicts = [idToken, userInfo]
    .filter(({ email }) => (email ?? merged.email) === merged.email)
    .flatMap(({ email_verified }) => email_verified ?? []);
  // If the sources disagree about the same address, it is not verified.
  const isVerified = verdicts.length > 0 && verdicts.every((each) => String(each) === 'true');
  return { ...merged, email_verified: isVerified };
}
