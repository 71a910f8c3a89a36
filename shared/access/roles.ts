import { ShoalError } from '../errors.ts';

/** The roles in ascending order. Each role includes the permissions of the previous ones. */
const ROLES = ['viewer', 'operator', 'admin'] as const;
export type Role = (typeof ROLES)[number];

/** Parses a role name. Throws ShoalError `invalid-argument` if it is unknown. */
export function parseRole(text: string): Role {
  const name = text.trim().toLowerCase();
  const role = ROLES.find((known) => known === name);
  if (role !== undefined) return role;
  throw new ShoalError(
    'invalid-argument',
    `unknown role ${JSON.stringify(text)}: use viewer, operator or admin`,
  );
}

export function hasRole(role: Role, needed: Role): boolean {
  return ROLES.indexOf(role) >= ROLES.indexOf(needed);
}

export function lowerRole(a: Role, b: Role): Role {
  return hasRole(a, b) ? b : a;
}
