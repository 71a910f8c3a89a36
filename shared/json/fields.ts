/** A JSON object from another program, in which any field can be missing or have any type. */
export type JsonFields = Readonly<Record<string, unknown>>;

/** Returns the value if it is a string, and otherwise an empty string. */
export function textOf(value: unknown): string {
  return typeof value === 'string' ? value : '';
}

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
  const value = parseJson(text);
  return typeof value === 'object' && !Array.isArray(value) ? { ...value } : {};
}
