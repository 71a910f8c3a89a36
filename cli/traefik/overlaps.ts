// Withholds the routes that would receive requests that Traefik passes through a guard of another router.

import { sameValue } from '../../shared/model/equal.ts';
import { wildcardOf } from '../../shared/model/http/host-name.ts';
import type { Candidate } from './routers.ts';

/**
 * Adds obstacles to candidates. Traefik chooses among routers by priority, and Shoal chooses the longest path among the
 * routes that exist. A withheld route can therefore expose its requests to a further route.
 */
export function withholdOverlaps(candidates: readonly Candidate[]): void {
  const pending = candidates.filter(({ guards }) => guards.size > 0);
  for (let guarded = pending.pop(); guarded; guarded = pending.pop()) {
    for (const open of candidates) {
      if (open.obstacles.length > 0 || !takesRequests(open, guarded)) continue;
      const missing = [...guarded.guards].find((guard) => !open.guards.has(guard));
      if (missing === undefined) continue;
      open.obstacles.push(
        `it would serve requests that the router ${guarded.router.name} restricts with ${missing}`,
      );
      if (open.guards.size > 0) pending.push(open);
    }
  }
}

/** Returns the candidates with one route for each address. The router with the highest priority keeps the address. */
export function withoutDuplicates(candidates: readonly Candidate[]): Candidate[] {
  const first = new Map<string, Candidate>();
  const duplicates = new Set<Candidate>();
  for (const candidate of candidates.toSorted((a, b) => b.priority - a.priority)) {
    if (candidate.obstacles.length > 0) continue;
    const address = `${candidate.host}${candidate.path}`;
    const other = first.get(address);
    if (other === undefined) first.set(address, candidate);
    else if (other.owner === candidate.owner && sameValue(other.options, candidate.options))
      duplicates.add(candidate);
    else candidate.obstacles.push(`the router ${other.router.name} also serves ${address}`);
  }
  return candidates.filter((each) => !duplicates.has(each));
}

/** Reports whether Shoal would give the route `open` some of the requests that Traefik gives to `guarded`. */
function takesRequests(open: Candidate, guarded: Candidate): boolean {
  if (open === guarded || !sharesHost(open, guarded)) return false;
  if (guarded.scheme === 'http' && open.scheme === 'https') return false;
  const isOffered = guarded.obstacles.length === 0;
  if (isOffered && guarded.host !== open.host && open.host?.startsWith('*')) return false;
  if (open.path !== guarded.path && isBelow(guarded.path, open.path)) {
    return !isOffered || guarded.host !== open.host;
  }
  // Traefik compares prefixes as text.
  if (!open.path.startsWith(guarded.path)) return false;
  return (
    guarded.priority >= open.priority ||
    (guarded.isExact && open.path === guarded.path && guarded.host === open.host)
  );
}

function sharesHost({ host }: Candidate, guarded: Candidate): boolean {
  if (host === undefined || guarded.host === undefined) return true;
  return [host, wildcardOf(host)].includes(guarded.host) || host === wildcardOf(guarded.host);
}

function isBelow(path: string, prefix: string): boolean {
  return prefix === '/' || path.startsWith(`${prefix}/`);
}
