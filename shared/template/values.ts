import { templateError } from './error.ts';

/** The equivalent of a Go struct. Accessing an unknown field is an error. */
export class Fields {
  readonly values: ReadonlyMap<string, Value>;

  constructor(values: Readonly<Record<string, Value>>) {
    this.values = new Map(Object.entries(values));
  }
}

/** A map whose missing keys evaluate to nil, which is Go's default. In other maps, a missing key is an error. */
export class LenientMap extends Map<string, Value> {}

/** A template value. Undefined represents Go's nil. */
export type Value =
  | string
  | number
  | boolean
  | undefined
  | Fields
  | ReadonlyMap<string, Value>
  | string[];

export function isTrue(value: Value): boolean {
  if (Array.isArray(value)) return value.length > 0;
  if (value instanceof Map) return value.size > 0;
  return value instanceof Fields || Boolean(value);
}

/** Formats a value like Go's %v verb. */
export function defaultFormat(value: Value): string {
  if (value === undefined) return '<no value>';
  if (Array.isArray(value)) return `[${value.join(' ')}]`;
  if (value instanceof Fields)
    return `{${[...value.values.values()].map(defaultFormat).join(' ')}}`;
  if (value instanceof Map) {
    return `map[${sortedEntries(value)
      .map(([key, each]) => `${key}:${defaultFormat(each)}`)
      .join(' ')}]`;
  }
  return String(value);
}

export function typeOf(value: Value): string {
  if (value === undefined) return '<nil>';
  if (Array.isArray(value)) return '[]string';
  if (value instanceof Fields) return 'struct';
  if (typeof value === 'number') return Number.isInteger(value) ? 'int' : 'float64';
  if (typeof value === 'boolean') return 'bool';
  return typeof value === 'string' ? 'string' : 'map[string]string';
}

export function fieldOf(value: Value, name: string): Value {
  const values = value instanceof Fields ? value.values : value instanceof Map ? value : undefined;
  if (values?.has(name) || values instanceof LenientMap) return values?.get(name);
  if (value instanceof Map) throw templateError(`map has no entry for key ${JSON.stringify(name)}`);
  const known =
    values === undefined ? '' : `: available fields are ${[...values.keys()].join(', ')}`;
  throw templateError(`can't evaluate field ${name} in type ${typeOf(value)}${known}`);
}

export function sortedEntries(map: ReadonlyMap<string, Value>): [string, Value][] {
  return [...map].sort(([a], [b]) => (a < b ? -1 : 1));
}
