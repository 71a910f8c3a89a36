import { readFileSync } from 'node:fs';
import { load } from 'js-yaml';
import type { Schema } from '../../../../docs/generate/openapi/schema.ts';
import { isObject } from '../../../../shared/json/fields.ts';

const PUBLISHED = new URL('../../../../docs/reference/openapi.yaml', import.meta.url);
const { schemas: SCHEMAS } = (
  load(readFileSync(PUBLISHED, 'utf8')) as { components: { schemas: Record<string, Schema> } }
).components;

/**
 * Returns the ways in which a value differs from a schema. Unlike JSON Schema, this also reports a field that is not
 * described, unless the schema explicitly allows additional fields.
 */
export function violations(schema: Schema, value: unknown, path = '$'): string[] {
  if (schema.$ref !== undefined) {
    const target = SCHEMAS[schema.$ref.split('/').at(-1) ?? ''];
    return target ? violations(target, value, path) : [`${path}: unknown ${schema.$ref}`];
  }
  if (schema.anyOf !== undefined) {
    const results = schema.anyOf.map((option) => violations(option, value, path));
    return results.some((found) => found.length === 0) ? [] : results.flat();
  }
  if (!hasType(schema, value)) return [`${path}: unexpected value ${JSON.stringify(value)}`];
  if (Array.isArray(value)) {
    return value.flatMap((item, i) => violations(schema.items ?? {}, item, `${path}[${i}]`));
  }
  if (!isObject(value)) return [];
  const absent = (schema.required ?? []).filter((name) => !Object.hasOwn(value, name));
  return [
    ...absent.map((name) => `${path}.${name}: missing`),
    ...Object.entries(value).flatMap(([name, field]) => {
      const expected = schema.properties?.[name] ?? schema.additionalProperties;
      if (expected === true) return [];
      if (!expected) return [`${path}.${name}: not described`];
      return violations(expected, field, `${path}.${name}`);
    }),
  ];
}

function hasType(schema: Schema, value: unknown): boolean {
  const { type, format, minimum = -Infinity, maximum = Infinity } = schema;
  if (Array.isArray(type)) return type.some((each) => hasType({ ...schema, type: each }, value));
  if (value === null) return type === 'null';
  if (Array.isArray(value)) return type === 'array';
  if (typeof value === 'number') {
    const isNumber = type === 'number' || (type === 'integer' && Number.isInteger(value));
    return isNumber && value >= minimum && value <= maximum;
  }
  if (typeof value === 'string') {
    if (format === 'date-time' && !/^\d{4}-\d\d-\d\dT/.test(value)) return false;
    if (schema.enum?.includes(value) === false) return false;
  }
  return type === typeof value;
}
