import type { Scalar } from './node.ts';

const KEYWORDS: ReadonlyMap<string, Scalar> = new Map<string, Scalar>([
  ...['', '~', 'null', 'Null', 'NULL'].map((keyword) => [keyword, null] as const),
  ...['true', 'True', 'TRUE'].map((keyword) => [keyword, true] as const),
  ...['false', 'False', 'FALSE'].map((keyword) => [keyword, false] as const),
]);

/**
 * Resolves an unquoted YAML scalar. Unlike in YAML 1.1, `yes` and `on` are not booleans and `22:22` is not a base-60
 * number. `0440` is octal as in YAML 1.1, because file modes are written that way.
 */
export function scalarOf(text: string): Scalar {
  const keyword = KEYWORDS.get(text);
  if (keyword !== undefined) return keyword;
  if (!/^[-+.\d]/.test(text)) return text;
  const digits = text.replaceAll('_', '');
  const [, sign, octal] = /^([-+]?)0o?([0-7]+)$/.exec(digits) ?? [];
  if (octal !== undefined) return Number.parseInt(octal, 8) * (sign === '-' ? -1 : 1);
  if (/^0(x[\da-f]+|b[01]+)$/i.test(digits)) return Number(digits);
  if (!/^[-+]?(\d+(\.\d*)?|\.\d+)(e[-+]?\d+)?$/i.test(digits)) return text;
  const number = Number(digits);
  // Keep very long integers, such as 20-digit IDs, as strings. As numbers they would lose precision.
  return Number.isSafeInteger(number) || !/^[-+]?\d+$/.test(digits) ? number : text;
}
