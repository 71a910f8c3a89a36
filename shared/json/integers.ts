/** Handles JSON with integers beyond 2^53, which `JSON.parse` would round. */

/** Older browsers lack `rawJSON`, and pass no source text to a reviver. */
const { rawJSON } = JSON as { rawJSON?: (text: string) => unknown };
/** Every integer beyond 2^53 has at least 16 digits. Testing for those first avoids the reviver, which is slow. */
const LONG_NUMBER = /[:,[]\s*-?\d{16}/;

/** Returns a value that `JSON.stringify` writes as the integer with these digits. */
export function exactInteger(digits: string): unknown {
  return rawJSON?.(digits) ?? Number(digits);
}

/** Parses JSON. An integer beyond 2^53 is converted from its digits, by default to a bigint. */
export function parseExactJson(
  text: string,
  convert: (digits: string) => unknown = BigInt,
): unknown {
  if (!LONG_NUMBER.test(text)) return JSON.parse(text);
  return JSON.parse(text, (_, value: unknown, context?: { source?: string }) => {
    const source = context?.source ?? '';
    const isLarge = typeof value === 'number' && !Number.isSafeInteger(value);
    return isLarge && /^-?\d{1,20}$/.test(source) ? convert(source) : value;
  });
}

/** Returns the next value for a service's `ForceUpdate`. A counter that is too large to increment restarts at 1. */
export function nextForceUpdate(count: unknown): number {
  return Number.isSafeInteger(count) ? Number(count) + 1 : 1;
}
