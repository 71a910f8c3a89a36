import type { Variables } from './interpolate.ts';

/**
 * Returns the profiles of `--profile` and `COMPOSE_PROFILES`. As in Compose, the empty profile is active if none is
 * selected, so `profiles: ["", NAME]` marks a service that runs by default.
 */
export function activeProfiles(given: readonly string[], variables: Variables): string[] {
  const listed = variables.COMPOSE_PROFILES ?? '';
  const all = [...given, ...(listed === '' && given.length > 0 ? [] : listed.split(','))];
  return all.map((profile) => profile.trim());
}
