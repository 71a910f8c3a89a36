import { templateError } from './error.ts';
import { defaultFormat, typeOf, type Value } from './values.ts';

const VERB = /%([-+# 0]*)(\d*)(?:\.(\d*))?([\s\S]|$)/g;
/** Maximum sum of the widths in one format string, which keeps padding from exhausting memory. */
const MAX_WIDTH = 1_000_000;

/** Implements Go's fmt.Sprintf for template values. As in Go, an invalid verb is reported in the output. */
export function printf(format: string, args: readonly Value[]): string {
  let next = 0;
  let widths = 0;
  const text = format.replace(
    VERB,
    (_, flags: string, width: string, precision: string | undefined, verb: string) => {
      if (verb === '%') return '%';
      if (verb === '') return '%!(NOVERB)';
      if (next >= args.length) return `%!${verb}(MISSING)`;
      widths += Number(width);
      if (widths > MAX_WIDTH) throw templateError(`printf: total field width exceeds ${MAX_WIDTH}`);
      const value = args[next++];
      const digits = precision === undefined ? undefined : Math.min(Number(precision), 100);
      const shown = formatValue(verb, value, flags, digits);
      if (shown === undefined) return `%!${verb}(${typeOf(value)}=${defaultFormat(value)})`;
      return pad(shown, Number(width), flags, typeof value === 'number');
    },
  );
  const extra = args.slice(next).map((value) => `${typeOf(value)}=${defaultFormat(value)}`);
  return extra.length === 0 ? text : `${text}%!(EXTRA ${extra.join(', ')})`;
}

/** Formats one value, or returns undefined if the verb does not apply to its type. */
function formatValue(verb: string, value: Value, flags: string, precision: number | undefined) {
  if (verb === 'v')
    return typeof value === 'number' ? withSign(String(value), value, flags) : defaultFormat(value);
  if (verb === 't') return typeof value === 'boolean' ? String(value) : undefined;
  if (typeof value === 'string') return formatString(verb, value, precision);
  if (typeof value === 'number') return formatNumber(verb, value, flags, precision);
  return verb === 's' && (value instanceof Map || Array.isArray(value))
    ? defaultFormat(value)
    : undefined;
}

function formatString(
  verb: string,
  value: string,
  precision: number | undefined,
): string | undefined {
  const cut = precision === undefined ? value : [...value].slice(0, precision).join('');
  switch (verb) {
    case 's':
      return cut;
    case 'q':
      return JSON.stringify(cut);
    case 'x':
    case 'X': {
      const bytes = [...new TextEncoder().encode(cut)];
      const hex = bytes.map((byte) => byte.toString(16).padStart(2, '0')).join('');
      return verb === 'x' ? hex : hex.toUpperCase();
    }
    default:
      return undefined;
  }
}

const BASES: Readonly<Record<string, number>> = { d: 10, b: 2, o: 8, x: 16, X: 16 };

function formatNumber(verb: string, value: number, flags: string, precision: number | undefined) {
  const base = BASES[verb];
  if (base !== undefined) {
    if (!Number.isInteger(value)) return undefined;
    const prefix = flags.includes('#') && base === 16 ? `0${verb}` : '';
    const digits = Math.abs(value)
      .toString(base)
      .padStart(precision ?? 0, '0');
    const text = `${value < 0 ? '-' : ''}${prefix}${verb === 'X' ? digits.toUpperCase() : digits}`;
    return withSign(text, value, flags);
  }
  switch (verb) {
    case 'c':
      return String.fromCodePoint(Math.min(0x10ffff, Math.max(0, Math.trunc(value))));
    case 'f':
    case 'F':
      return withSign(value.toFixed(precision ?? 6), value, flags);
    case 'e':
      return withSign(
        value.toExponential(precision ?? 6).replace(/e([+-])(\d)$/, 'e$10$2'),
        value,
        flags,
      );
    case 'g':
      return withSign(
        precision ? String(Number(value.toPrecision(precision))) : String(value),
        value,
        flags,
      );
    default:
      return undefined;
  }
}

function withSign(text: string, value: number, flags: string): string {
  if (value < 0) return text;
  return flags.includes('+') ? `+${text}` : flags.includes(' ') ? ` ${text}` : text;
}

function pad(text: string, width: number, flags: string, isNumber: boolean): string {
  if (flags.includes('-')) return text.padEnd(width);
  if (!flags.includes('0') || !isNumber) return text.padStart(width);
  const sign = /^[-+ ]/.exec(text)?.[0] ?? '';
  return sign + text.slice(sign.length).padStart(width - sign.length, '0');
}
