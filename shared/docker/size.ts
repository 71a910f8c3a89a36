import { KIB } from './units.ts';

const PREFIXES = ['', 'k', 'm', 'g', 't', 'p'];
const BINARY_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
const DECIMAL_UNITS = ['B', 'kB', 'MB', 'GB', 'TB', 'PB'];

/** A number, which ends with a digit or a dot, and an optional unit. */
const SIZE = /^([-+\w.]*[\d.])\s*([kmgtp]?)i?b?$/i;

/**
 * Parses a size such as `512m`, `1.5GB` or `64 MiB` to bytes, like Docker's RAMInBytes. Every unit is a power of 1024.
 * Returns undefined if the size is invalid or negative. Docker drops a fraction of a byte, which `round` can override.
 */
export function parseSize(
  text: string,
  round: (bytes: number) => number = Math.floor,
): number | undefined {
  const [, amount, prefix = ''] = SIZE.exec(text) ?? [];
  if (amount === undefined) return undefined;
  const bytes = parseGoFloat(amount) * KIB ** PREFIXES.indexOf(prefix.toLowerCase());
  return Number.isFinite(bytes) && bytes >= 0 ? round(Math.abs(bytes)) : undefined;
}

const IN_LABELS = /^\d+(\.\d+)?(e\+?\d+)?\s*([kmgt](i?b)?|b)$/i;

/**
 * Parses a size in a service label, accepting only the forms that every version parses. The unit is required, because
 * a bare `80` is unlikely to mean 80 bytes. The result is not rounded, because it can be a rate.
 */
export function parseLabelSize(text: string): number | undefined {
  return IN_LABELS.test(text) ? parseSize(text, (bytes) => bytes) : undefined;
}

const DECIMAL = /^[-+]?(\d+(\.\d*)?|\.\d+)(e[-+]?\d+)?$/i;
const HEXADECIMAL = /^([-+]?)0x(?=\.?[\da-f])([\da-f]*)(?:\.([\da-f]*))?p([-+]?\d+)$/i;

/** Parses a finite number in the syntax of Go's strconv.ParseFloat. Returns NaN if it is invalid. */
function parseGoFloat(text: string): number {
  // Underscores can separate digits.
  const isHex = /^[-+]?0x/i.test(text);
  const plain = text.replace(isHex ? /(?<=[\da-fx])_(?=[\da-f])/gi : /(?<=\d)_(?=\d)/g, '');
  if (DECIMAL.test(plain)) return Number(plain);
  const [, sign, whole, fraction = '', exponent] = HEXADECIMAL.exec(plain) ?? [];
  if (whole === undefined) return Number.NaN;
  const value = Number(`0x${whole}${fraction}`) * 2 ** (Number(exponent) - 4 * fraction.length);
  return sign === '-' ? -value : value;
}

/** Formats a size with up to one decimal and powers of 1024, such as `1.5MiB`. `space` precedes the unit. */
export function formatBinarySize(bytes: number, space: '' | ' ' = ''): string {
  const [amount, unit] = scale(bytes, KIB, BINARY_UNITS);
  return `${Math.round(amount * 10) / 10}${space}${unit}`;
}

/** Formats a size like Docker's HumanSize, with up to four significant digits and powers of 1000, such as `1.5MB`. */
export function humanSize(bytes: number): string {
  const [amount, unit] = scale(bytes, 1000, DECIMAL_UNITS);
  return `${Number.parseFloat(amount.toPrecision(4))}${unit}`;
}

/** Formats a size in the largest unit that divides it, such as `1536MiB`. `units` names the powers of 1024. */
export function formatExactSize(bytes: number, units: readonly string[] = BINARY_UNITS): string {
  const divides = (_: string, power: number) => bytes !== 0 && bytes % KIB ** power === 0;
  const power = Math.max(units.findLastIndex(divides), 0);
  return `${bytes / KIB ** power}${units[power]}`;
}

function scale(bytes: number, base: number, units: readonly string[]): [number, string] {
  let amount = bytes;
  let power = 0;
  while (amount >= base && power < units.length - 1) {
    amount /= base;
    power++;
  }
  return [amount, units[power] ?? ''];
}
