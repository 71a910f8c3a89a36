import type { PruneRequest } from '../../../builder/types.ts';
import { HttpError, isTrue } from '../../http/http.ts';
import { parseFilters } from '../query/filters.ts';
import { parseTime } from '../query/times.ts';

const FILTERS = ['id', 'parent', 'parents', 'type', 'description', 'inuse', 'shared', 'private'];

/**
 * Parses the query of `POST /build/prune`. `docker system prune` also sends its filters here. Cache entries have no
 * labels, so a `label` filter matches nothing and the result is undefined. Throws HttpError 400.
 */
export function parsePruneQuery(query: URLSearchParams, nowMs: number): PruneRequest | undefined {
  const given = parseFilters(query, [...FILTERS, 'until', 'unused-for', 'label', 'label!']);
  const { until = [], label = [], 'label!': _, ...filters } = Object.fromEntries(given);
  const limits = [...until, ...(filters['unused-for'] ?? [])];
  delete filters['unused-for'];
  if (limits.length > 1) throw new HttpError(400, 'more than one until filter specified');
  const [limit = null] = limits;
  // Docker's builder reads 0 as a duration, whereas the other filters read it as the year 1970.
  const unusedSinceMs = limit === '0' ? undefined : parseTime('until', limit, nowMs);
  if (label.length > 0) return undefined;
  return {
    all: isTrue(query.get('all')),
    // Older clients send only the reserved space, in a parameter named `keep-storage`.
    ...bytesIn(query, query.has('reserved-space') ? 'reserved-space' : 'keep-storage', 'keepBytes'),
    ...bytesIn(query, 'max-used-space', 'mostBytes'),
    ...bytesIn(query, 'min-free-space', 'freeBytes'),
    ...(unusedSinceMs !== undefined && { unusedSinceMs }),
    filters,
  };
}

function bytesIn(query: URLSearchParams, name: string, field: string): Record<string, number> {
  const raw = query.get(name) ?? '';
  if (raw === '' || raw === '0') return {};
  if (!/^\d{1,15}$/.test(raw)) {
    throw new HttpError(400, `${name} is in bytes and expects an integer, got ${raw}`);
  }
  return { [field]: Number(raw) };
}
