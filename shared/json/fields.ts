// Reads JSON that another program wrote. A value of the wrong type reads as empty. To reject it instead, use `codec.ts`.

/** A JSON object in which any field can be missing or have any type. */
export type JsonFields = Readonly<Record<string, unknown>>;

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

export const asObject = (value: unknown): JsonFields => (isObject(value) ? value : {});
export const asArray = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : []);
export const asString = (value: unknown): string => (typeof value === 'string' ? value : '');
export const asNumber = (value: unknown): number => (typeof value === 'number' ? value : 0);

/**
 * Parses JSON, or returns undefined if it is invalid. The parser's error is discarded, because it quotes the input,
 * which may contain secrets.
 */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Parses a JSON object, or returns an empty object for any other input. */
export function jsonFields(text: string): JsonFields {
  return asObject(parseJson(text));
}
