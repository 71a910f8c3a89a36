import { templateError } from './error.ts';
import { printf } from './printf.ts';
import { defaultFormat, isTrue, typeOf, type Value } from './values.ts';

export type Functions = Readonly<Record<string, (...args: Value[]) => Value>>;

/** Go's built-in template functions except `call`, plus Swarm's `join`. The evaluator implements `and` and `or`. */
export const FUNCTIONS: Functions = {
  not: (value) => !isTrue(value),
  len: (value) => {
    if (typeof value === 'string') return new TextEncoder().encode(value).length;
    if (value instanceof Map) return value.size;
    if (Array.isArray(value)) return value.length;
    throw templateError(`len of type ${typeOf(value)}`);
  },
  index: (value, ...keys) => keys.reduce(entryOf, value),
  slice: (value, from = 0, to = undefined) => {
    const items = typeof value === 'string' ? new TextEncoder().encode(value) : value;
    if (!(items instanceof Uint8Array || Array.isArray(items))) {
      throw templateError(`slice of type ${typeOf(value)}`);
    }
    const [start, end] = [Number(from), to === undefined ? items.length : Number(to)];
    if (!(start >= 0 && start <= end && end <= items.length)) {
      throw templateError(`slice: index out of range: ${start} to ${end} of ${items.length}`);
    }
    if (Array.isArray(items)) return items.slice(start, end);
    return new TextDecoder().decode(items.subarray(start, end));
  },
  print: (...args) =>
    args.reduce<string>((text, value, i) => {
      const needsSpace = i > 0 && typeof value !== 'string' && typeof args[i - 1] !== 'string';
      return `${text}${needsSpace ? ' ' : ''}${defaultFormat(value)}`;
    }, ''),
  println: (...args) => `${args.map(defaultFormat).join(' ')}\n`,
  printf: (format, ...args) => printf(textArgument('printf', format), args),
  html: (...args) => concatText(args).replace(/[<>&"'\p{Cc}]/gu, (each) => HTML[each] ?? each),
  js: (...args) =>
    concatText(args).replace(/[\\'"<>&=\p{Cc}]/gu, (each) => {
      if (`\\'"`.includes(each)) return `\\${each}`;
      return `\\u${each.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}`;
    }),
  urlquery: (...args) =>
    encodeURIComponent(concatText(args))
      .replace(/[!'()*]/g, (each) => `%${each.charCodeAt(0).toString(16).toUpperCase()}`)
      .replaceAll('%20', '+'),
  eq: (first, ...others) => {
    if (others.length === 0) throw templateError('eq: missing argument for comparison');
    return others.some((other) => isEqual(first, other));
  },
  ne: (a, b) => !isEqual(a, b),
  lt: (a, b) => compareValues(a, b) < 0,
  le: (a, b) => compareValues(a, b) <= 0,
  gt: (a, b) => compareValues(a, b) > 0,
  ge: (a, b) => compareValues(a, b) >= 0,
  join: (separator, ...parts) => {
    const between = textArgument('join', separator);
    checkLength(between.length * (parts.length - 1));
    return parts.map((part) => textArgument('join', part)).join(between);
  },
};

const HTML: Readonly<Record<string, string>> = {
  '<': '&lt;',
  '>': '&gt;',
  '&': '&amp;',
  '"': '&#34;',
  "'": '&#39;',
  '\0': '\uFFFD',
};

const MAX_CHARACTERS = 4 * 1024 * 1024;

/** Throws if a value or the output of a template is too long. */
export function checkLength(characters: number): void {
  if (characters > MAX_CHARACTERS)
    throw templateError(`template output exceeds ${MAX_CHARACTERS} characters`);
}

export function textArgument(name: string, value: Value): string {
  if (typeof value === 'string') return value;
  throw templateError(`${name}: expected a string, not ${typeOf(value)}`);
}

/** Implements one step of `index`, as in `index .Service.Labels "tier"`. A missing map key yields an empty string. */
function entryOf(value: Value, key: Value): Value {
  if (value instanceof Map) return value.get(textArgument('index', key)) ?? '';
  if ((typeof value === 'string' || Array.isArray(value)) && typeof key === 'number') {
    const item = (Array.isArray(value) ? value : new TextEncoder().encode(value))[key];
    if (item === undefined) throw templateError(`index: out of range: ${key}`);
    return item;
  }
  throw templateError(`index: can't index item of type ${typeOf(value)}`);
}

function concatText(args: readonly Value[]): string {
  return args.map(defaultFormat).join('');
}

function isEqual(a: Value, b: Value): boolean {
  if (a !== undefined && b !== undefined && typeof a !== typeof b) {
    throw templateError(`incompatible types for comparison: ${typeOf(a)} and ${typeOf(b)}`);
  }
  return a === b;
}

function compareValues(a: Value, b: Value): number {
  const isOrdered = typeof a === typeof b && (typeof a === 'string' || typeof a === 'number');
  if (!isOrdered) {
    throw templateError(`incompatible types for comparison: ${typeOf(a)} and ${typeOf(b)}`);
  }
  return a === b ? 0 : (a as string) < (b as string) ? -1 : 1;
}
