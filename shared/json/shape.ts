import { isObject } from './fields.ts';

/** Reports whether a parsed JSON value has the expected type. */
export type Shape = (json: unknown) => boolean;

export const isString: Shape = (json) => typeof json === 'string';
export const isNumber: Shape = (json) => typeof json === 'number';
export const isBoolean: Shape = (json) => typeof json === 'boolean';

export function optional(shape: Shape): Shape {
  return (json) => json === undefined || shape(json);
}

export function arrayOf(item: Shape): Shape {
  return (json) => Array.isArray(json) && json.every(item);
}

export function recordOf(value: Shape): Shape {
  return (json) => isObject(json) && Object.values(json).every(value);
}

/** Accepts additional fields, which a newer version may have written. */
export function objectWith(fields: Readonly<Record<string, Shape>>): Shape {
  return (json) =>
    isObject(json) && Object.entries(fields).every(([name, shape]) => shape(json[name]));
}
