import { parseSignedDuration } from '../../../../shared/docker/duration.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import type { Timestamp } from '../../../../shared/gen/buildkit/common.ts';
import type { BuildHistoryRecord } from '../../../../shared/gen/buildkit/control.ts';
import { isOutsideError } from '../../../../shared/reasons/outside.ts';

type Condition = (record: BuildHistoryRecord) => boolean;

/** Matches one comma-separated condition. A condition that contains a comma is quoted. */
const PART = /"((?:[^"]|"")*)"|[^,]+/g;
const CONDITION = /^(\w+)(==|!=|~=|>=|<=|>|<)(.*)$/s;

const TEXT_FIELDS: Readonly<Record<string, (record: BuildHistoryRecord) => string>> = {
  ref: ({ ref }) => ref,
  repository: ({ frontendAttrs }) =>
    frontendAttrs['vcs:source'] ?? frontendAttrs.context?.replace(/#.*/s, '') ?? '',
  status: statusOf,
};
const TIMES: Readonly<Record<string, (record: BuildHistoryRecord) => number>> = {
  startedAt: ({ createdAt }) => msOf(createdAt),
  completedAt: ({ completedAt }) => msOf(completedAt),
  duration: ({ createdAt, completedAt }) =>
    completedAt === undefined ? 0 : msOf(completedAt) - msOf(createdAt),
};

/**
 * Parses the filters of `docker buildx history ls --filter`, such as `status==error,startedAt>=1h`. A record matches if
 * it satisfies all conditions of at least one filter. Throws ShoalError `invalid-argument`.
 */
export function parseHistoryFilters(filters: readonly string[], nowMs: number): Condition {
  const all = filters.filter(Boolean).map((filter) => {
    const parts = [...filter.matchAll(PART)];
    return parts.map(([part, quoted]) => conditionOf(quoted?.replaceAll('""', '"') ?? part, nowMs));
  });
  return (record) =>
    all.length === 0 || all.some((conditions) => conditions.every((matches) => matches(record)));
}

export function msOf(time: Timestamp | undefined): number {
  return time === undefined ? 0 : time.seconds * 1_000 + time.nanos / 1e6;
}

function conditionOf(text: string, nowMs: number): Condition {
  const [, field = '', operator = '', value = ''] = CONDITION.exec(text) ?? [];
  const read = Object.hasOwn(TEXT_FIELDS, field) ? TEXT_FIELDS[field] : undefined;
  if (read !== undefined) {
    if (operator === '==') return (record) => read(record) === value;
    if (operator === '!=') return (record) => read(record) !== value;
    if (operator === '~=') return (record) => read(record).includes(value);
  }
  const time = Object.hasOwn(TIMES, field) ? TIMES[field] : undefined;
  const bound = time && boundOf(field, value, nowMs);
  if (time !== undefined && bound !== undefined) {
    if (operator === '>=') return (record) => time(record) >= bound;
    if (operator === '<=') return (record) => time(record) <= bound;
    if (operator === '>') return (record) => time(record) > bound;
    if (operator === '<') return (record) => time(record) < bound;
  }
  throw new ShoalError(
    'invalid-argument',
    `invalid filter "${text}": use ref, repository or status with = or !=, or startedAt, completedAt or duration with < or >`,
  );
}

/**
 * Parses the value that a filter compares a time or duration field with. A time can be a timestamp or a duration before
 * now.
 */
function boundOf(field: string, value: string, nowMs: number): number | undefined {
  const ms = parseSignedDuration(value);
  if (field === 'duration') return ms;
  const at = ms === undefined ? Date.parse(value) : nowMs - ms;
  return Number.isNaN(at) ? undefined : at;
}

function statusOf({ completedAt, error }: BuildHistoryRecord): string {
  if (completedAt === undefined) return 'running';
  if (error === undefined) return 'completed';
  return isOutsideError('caused-by-cancel', error.message) ? 'canceled' : 'error';
}
