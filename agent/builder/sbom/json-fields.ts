type Fields = Readonly<Record<string, unknown>>;

/** Parses JSON and throws unless the result is an object or an array. */
export function parsedFields(text: string): Fields {
  const parsed: unknown = JSON.parse(text.replace(/^\uFEFF/, ''));
  if (typeof parsed !== 'object' || parsed === null) throw new TypeError('expected an object');
  return parsed as Fields;
}

/** Returns the value if it is an object, or an empty object otherwise. */
export function fieldsIn(value: unknown): Fields {
  return typeof value === 'object' && value !== null ? (value as Fields) : {};
}

export function textIn(value: unknown): string | undefined {
  return typeof value === 'string' && value !== '' ? value : undefined;
}

export function listIn(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : [];
}
