import { ShoalError } from '../../../../shared/errors.ts';
import { isObject } from '../../../../shared/json/fields.ts';
import { HttpError } from '../../http/http.ts';

/**
 * Filter values by filter name. An object must match every filter. Within a filter it must match any value, or all
 * values for labels.
 */
export type Filters = ReadonlyMap<string, readonly string[]>;

/**
 * Parses the `filters` parameter in either encoding, `{"label":["a=b"]}` or `{"label":{"a=b":true}}`. Rejects names
 * that are not in `known`, because ignoring a filter would list or prune too many objects.
 */
export function parseFilters(query: URLSearchParams, known: readonly string[]): Filters {
  const raw = query.get('filters');
  if (raw === null || raw === '') return new Map();
  let parsed: unknown;
  try {
    parsed = JSON.parse(raw);
  } catch (cause) {
    throw new ShoalError('invalid-argument', `invalid filter: not JSON: ${raw.slice(0, 100)}`, {
      cause,
    });
  }
  if (parsed === null) return new Map();
  if (!isObject(parsed)) throw new ShoalError('invalid-argument', 'invalid filter: not an object');
  const filters = new Map<string, string[]>();
  for (const [name, values] of Object.entries(parsed)) {
    if (!known.includes(name)) throw new HttpError(400, `invalid filter '${name}'`);
    const list = valuesOf(name, values);
    if (list.length > 0) filters.set(name, list);
  }
  return filters;
}

function valuesOf(name: string, values: unknown): string[] {
  if (values === null) return [];
  const list = isObject(values)
    ? Object.entries(values).flatMap(([value, wanted]) => (wanted === false ? [] : [value]))
    : values;
  if (!Array.isArray(list) || !list.every((value) => typeof value === 'string')) {
    throw new ShoalError('invalid-argument', `invalid filter: values of '${name}' must be strings`);
  }
  return list;
}

/** Returns the values of a filter, or an empty array if the filter is absent. */
export function valuesIn(filters: Filters, name: string): string[] {
  return [...(filters.get(name) ?? [])];
}

/**
 * Returns the value of a boolean filter. Throws HttpError 400 for a non-boolean value, or if both true and false are
 * given.
 */
export function booleanIn(filters: Filters, name: string): boolean | undefined {
  const values = filters.get(name) ?? [];
  if (values.length === 0) return undefined;
  if (values.every((value) => ['1', 'true', 'True', 't'].includes(value))) return true;
  if (values.every((value) => ['0', 'false', 'False', 'f'].includes(value))) return false;
  throw new HttpError(400, `invalid filter '${name}=[${values.join(' ')}]'`);
}

/**
 * Returns the lowercased values of a filter that accepts only `words`. Throws HttpError 400 with Docker's message for
 * other values.
 */
export function wordsIn(filters: Filters, name: string, words: readonly string[]): string[] {
  return valuesIn(filters, name).flatMap((value) => {
    const word = value.toLowerCase();
    if (word === '') return []; // An empty value is ignored.
    if (!words.includes(word)) throw new HttpError(400, `Invalid ${name} filter: '${value}'`);
    return [word];
  });
}

/**
 * Reports whether the labels match all label filters (`key` or `key=value`). Returns true if there are no label
 * filters.
 */
export function labelsMatch(
  filters: Filters,
  labels: Readonly<Record<string, string>>,
  name = 'label',
): boolean {
  return valuesIn(filters, name).every((wanted) => {
    const equals = wanted.indexOf('=');
    if (equals < 0) return Object.hasOwn(labels, wanted);
    const key = wanted.slice(0, equals);
    return Object.hasOwn(labels, key) && labels[key] === wanted.slice(equals + 1);
  });
}

/** Reports whether the filter `name` is absent or any of its values satisfies `accepts`. */
export function anyOf(
  filters: Filters,
  name: string,
  accepts: (value: string) => boolean,
): boolean {
  const values = filters.get(name);
  return values === undefined || values.some(accepts);
}
