import { ShoalError } from '../../../shared/errors.ts';
import type { PruneRequest as WirePruneRequest } from '../../../shared/gen/buildkit/control.ts';
import type { CacheRecord, PruneRequest } from '../../builder/types.ts';

type Condition = Readonly<{ field: string; operator: string; value: string }>;

const FIELDS: Readonly<Record<string, (record: CacheRecord) => readonly string[]>> = {
  id: ({ id }) => [id],
  parents: ({ parents }) => parents,
  type: ({ kind }) => [kind],
  description: ({ description }) => [description],
  inuse: ({ isInUse }) => (isInUse ? [''] : []),
  shared: ({ isShared }) => (isShared ? [''] : []),
  private: ({ isShared }) => (isShared ? [] : ['']),
  mutable: ({ kind }) => (kind === 'exec.cachemount' ? [''] : []),
  immutable: ({ kind }) => (kind === 'exec.cachemount' ? [] : ['']),
};

const FLAGS: ReadonlySet<string> = new Set(['inuse', 'shared', 'private', 'mutable', 'immutable']);

/**
 * Parses the filters of `docker buildx du --filter`, such as `type==regular,shared`. A record matches if it satisfies
 * all conditions of at least one filter. Throws ShoalError `invalid-argument`.
 */
export function parseUsageFilters(filters: readonly string[]): (record: CacheRecord) => boolean {
  const all = filters.filter(Boolean).map(conditionsOf);
  return (record) =>
    all.length === 0 ||
    all.some((conditions) => conditions.every((each) => matchesCondition(each, record)));
}

export function pruneRequestOf(request: WirePruneRequest, nowMs: number): PruneRequest {
  const { all, keepDuration, reservedSpace, maxUsedSpace, minFreeSpace } = request;
  return {
    all,
    ...(reservedSpace > 0 && { keepBytes: reservedSpace }),
    ...(maxUsedSpace > 0 && { mostBytes: maxUsedSpace }),
    ...(minFreeSpace > 0 && { freeBytes: minFreeSpace }),
    ...(Number(keepDuration) > 0 && { unusedSinceMs: nowMs - Number(keepDuration) / 1e6 }),
    filters: {},
    matches: parseUsageFilters(request.filter),
  };
}

function conditionsOf(filter: string): Condition[] {
  return filter.split(',').map((text) => {
    const [, field = '', operator = '', value = ''] = /^(\w+)(?:(==|!=|~=)(.*))?$/.exec(text) ?? [];
    if (!Object.hasOwn(FIELDS, field)) {
      const known = Object.keys(FIELDS).join(', ');
      throw new ShoalError('invalid-argument', `invalid filter "${text}": use one of ${known}`);
    }
    return { field, operator, value: value.replace(/^"(.*)"$/, '$1') };
  });
}

function matchesCondition({ field, operator, value }: Condition, record: CacheRecord): boolean {
  const values = FIELDS[field]?.(record) ?? [];
  if (operator === '') return values.length > 0;
  // Boolean fields such as `shared` are either present or absent, so `shared=true` tests whether the field is present.
  if (FLAGS.has(field)) return (values.length > 0 === (value !== 'false')) === (operator !== '!=');
  if (operator === '~=') return values.some((each) => each.includes(value));
  return values.includes(value) === (operator === '==');
}
