import { createHash } from 'node:crypto';
import type { Caller } from '../caller.ts';
import { can } from '../can.ts';

const OWNER_DIGITS = 12;

/** Returns the owner of a caller's images, or undefined for a caller who can use all images of the host. */
export function ownerOf(caller: Caller): string | undefined {
  if (can(caller, 'use', { kind: 'host', name: '', labels: {} })) return undefined;
  // A token that repeats the limit of its user has the same scope as the user.
  const limits = caller.scope.map(({ prefixes, labels }) =>
    JSON.stringify([prefixes.toSorted(), labels.toSorted()]),
  );
  return createHash('sha256')
    .update([...new Set(limits)].sort().join())
    .digest('hex')
    .slice(0, OWNER_DIGITS);
}
