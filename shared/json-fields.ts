/** A JSON object that another program wrote: no field is certain. */
export type JsonFields = Readonly<Record<string, unknown>>;

/** Empty for anything but a string. */
export function textOf(value: unknown): string {
  return typeof value === 'string' ? value : '';
}

/** Undefined for a text that is not JSON. The parser's error is dropped: it quotes the text, which may hold secrets. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** No fields for a text that is not a JSON object. */
export function jsonFields(text: string): JsonFields {
  const value = parseJson(text);
  return typeof value === 'object' && !Array.isArray(value) ? { ...value } : {};
}
