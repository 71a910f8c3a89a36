import { parseChallenges } from './challenges.ts';
import { loginDomain } from './registry-names.ts';
import type { RegistryAuth } from './types.ts';

/** An authentication scheme that a registry offers in a 401 response. */
export type Challenge =
  | Readonly<{ scheme: 'basic' }>
  | Readonly<{ scheme: 'bearer'; realm: string; service: string; scope: string }>;

/** Returns the usable challenges of a `WWW-Authenticate` header. Bearer comes first, because it also works without a login. */
export function supportedChallenges(header: string | undefined): readonly Challenge[] {
  const offered = parseChallenges(header ?? '');
  const bearer = offered.flatMap(({ scheme, parameters }): Challenge[] => {
    const { realm = '', service = '', scope = '' } = Object.fromEntries(parameters);
    return scheme === 'bearer' && URL.canParse(realm) ? [{ scheme, realm, service, scope }] : [];
  });
  const hasBasic = offered.some(({ scheme }) => scheme === 'basic');
  return [...bearer.slice(0, 1), ...(hasBasic ? [{ scheme: 'basic' } as const] : [])];
}

/** Reports whether credentials may be sent to the registry `domain`. Credentials without an address are valid for any. */
export function isForRegistry({ serverAddress }: RegistryAuth, domain: string): boolean {
  const canonical = (address: string) =>
    loginDomain(address.toLowerCase())
      .replace(/:(443|80)$/, '')
      .replace(/^(registry\.)?hub\.docker\.com$/, 'docker.io');
  return serverAddress === undefined || canonical(serverAddress) === canonical(domain);
}

/**
 * Returns the URL for a token request. `scope` is a space-separated list. With an empty scope, the token only proves
 * the caller's identity.
 */
export function tokenUrl(
  challenge: Challenge & { scheme: 'bearer' },
  scope: string,
  account: string | undefined,
): string {
  const url = new URL(challenge.realm);
  if (challenge.service !== '') url.searchParams.set('service', challenge.service);
  for (const each of scope.split(' ')) if (each !== '') url.searchParams.append('scope', each);
  if (account) url.searchParams.set('account', account);
  return url.toString();
}
