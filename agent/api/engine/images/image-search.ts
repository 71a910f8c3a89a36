import type { FoundRepository } from '../../../image/types.ts';
import { HttpError } from '../../http/http.ts';
import { booleanIn, type Filters, valuesIn } from '../query/filters.ts';

export const SEARCH_FILTERS = ['is-automated', 'is-official', 'stars'];

const DEFAULT_LIMIT = 25;
const MAX_LIMIT = 100;

/** Parses the `limit` parameter. Throws HttpError 400 with Docker's message if it is out of range. */
export function searchLimit(raw: string | null): number {
  if (raw === null || raw === '' || raw === '0') return DEFAULT_LIMIT;
  const limit = Number(raw);
  if (Number.isInteger(limit) && limit >= 1 && limit <= MAX_LIMIT) return limit;
  throw new HttpError(400, `limit ${raw} is outside the range of [1, ${MAX_LIMIT}]`);
}

/** Returns the repositories that match the filters of `docker search --filter`. */
export function filterFound(
  found: readonly FoundRepository[],
  filters: Filters,
): readonly FoundRepository[] {
  const isOfficial = booleanIn(filters, 'is-official');
  const isAutomated = booleanIn(filters, 'is-automated');
  const stars = valuesIn(filters, 'stars').map((value) => {
    if (/^\d+$/.test(value)) return Number(value);
    throw new HttpError(400, `invalid filter 'stars=[${value}]'`);
  });
  const minStars = Math.max(0, ...stars);
  return found.filter(
    (each) =>
      (isOfficial === undefined || each.isOfficial === isOfficial) &&
      (isAutomated === undefined || each.isAutomated === isAutomated) &&
      each.stars >= minStars,
  );
}
