import type { Caller } from '../../../../shared/access/caller.ts';

/**
 * Returns a function that selects the cache of rendered objects for a request. The managers mask an object for some users
 * without changing its version, so only the callers on the local socket share a cache. Their role cannot change.
 */
export function sharedCache<T>(create: () => T): (caller: Pick<Caller, 'way'>) => T {
  const shared = create();
  return ({ way }) => (way === 'socket' ? shared : create());
}
