import type { AuditLine } from '../../../shared/gen/shoal/v1/access.ts';

/**
 * The categories of audit entries. Each category has its own storage, so a flood of requests that need few or no
 * permissions cannot push the recorded changes out of the log.
 */
export const CATEGORIES = ['changes', 'rejected', 'sign-ins', 'failed-sign-ins'] as const;
export type Category = (typeof CATEGORIES)[number];

const DEFAULT_LINES = 100;
const MAX_LINES = 10_000;
/**
 * Minimum number of entries that each category may contribute to a query result, so that a short result shows the
 * newest entries regardless of their category.
 */
const MIN_SHARE = 10;

/** Maximum length of each string field. Valid names are shorter. */
const MAX_LENGTHS: Readonly<Record<Exclude<keyof AuditLine, 'atMs'>, number>> = {
  who: 256,
  way: 16,
  from: 64,
  host: 256,
  action: 32,
  kind: 32,
  name: 256,
  id: 64,
  result: 32,
  command: 500,
};

export function categoryOf({ action, kind, result }: AuditLine): Category {
  // A write with an unknown outcome may have been committed.
  const hasEffect = result === 'done' || result === 'unknown-outcome';
  if (action === 'sign-in' || kind === 'password')
    return hasEffect ? 'sign-ins' : 'failed-sign-ins';
  return hasEffect ? 'changes' : 'rejected';
}

/** Truncates every field, and replaces control characters, which could forge lines in a terminal. */
export function boundedLine(line: AuditLine): AuditLine {
  const bounded = { ...line };
  for (const field of Object.keys(MAX_LENGTHS) as (keyof typeof MAX_LENGTHS)[]) {
    const max = MAX_LENGTHS[field];
    const value = line[field];
    const short = value.length > max ? `${value.slice(0, max - 1)}…` : value;
    // With the u flag, \p{Cs} matches only unpaired surrogates.
    bounded[field] = short.replace(/[\p{Cc}\p{Cs}]/gu, ' ');
  }
  return bounded;
}

/** Returns the effective limit of a query, with the default and the maximum applied. */
export function lineLimit(limit: number): number {
  return limit > 0 ? Math.min(limit, MAX_LINES) : DEFAULT_LINES;
}

/**
 * Returns the newest `limit` audit entries of all lists, oldest first. Each category other than `changes` is limited to
 * a fifth of the result, as long as other entries can fill the rest. A flood of rejected requests or sign-ins therefore
 * cannot hide changes from a reader.
 */
export function mergeLines(lists: readonly (readonly AuditLine[])[], limit: number): AuditLine[] {
  const all = lists.flat().sort((a, b) => a.atMs - b.atMs);
  const max = lineLimit(limit);
  const share = Math.max(MIN_SHARE, Math.floor(max / 5));
  const counts = new Map<Category, number>();
  const preferred: AuditLine[] = [];
  const surplus: AuditLine[] = [];
  for (const line of all.toReversed()) {
    const category = categoryOf(line);
    const count = (counts.get(category) ?? 0) + 1;
    counts.set(category, count);
    (category === 'changes' || count <= share ? preferred : surplus).push(line);
  }
  const selected = new Set([...preferred, ...surplus].slice(0, max));
  return all.filter((line) => selected.has(line));
}
