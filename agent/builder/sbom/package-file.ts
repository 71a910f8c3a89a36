import type { JsonFields } from '../../../shared/json/fields.ts';

/** Parses JSON and throws unless the result is an object or an array. */
export function parsePackageFile(text: string): JsonFields {
  const parsed: unknown = JSON.parse(text);
  if (typeof parsed !== 'object' || parsed === null) throw new TypeError('expected an object');
  return parsed as JsonFields;
}
