import { compileLegacyPattern, compilePattern, type Pattern } from '../../text/pattern.ts';

const DAYS = 'Monday Tuesday Wednesday Thursday Friday Saturday Sunday'.split(' ');
const MONTHS =
  'January February March April May June July August September October November December'.split(
    ' ',
  );
const short = (names: readonly string[]): string => names.map((name) => name.slice(0, 3)).join('|');

/** The strftime codes that `awslogs-datetime-format` supports. As in Docker, `%L` includes the leading dot. */
const TIME_CODES: Readonly<Record<string, string>> = {
  Y: '\\d{4}',
  y: '\\d\\d',
  m: '0[1-9]|1[012]',
  B: MONTHS.join('|'),
  b: short(MONTHS),
  d: '0[1-9]|[12]\\d|3[01]',
  j: '[0-3]\\d\\d',
  A: DAYS.join('|'),
  a: short(DAYS),
  w: '[0-6]',
  H: '[01]\\d|2[0-3]',
  I: '0\\d|1[012]',
  p: 'AM|PM',
  M: '[0-5]\\d',
  S: '[0-5]\\d',
  L: '\\.\\d{3}',
  f: '\\d{6}',
  z: '[-+]\\d{4}',
  Z: 'UTC|[A-Z]{1,4}T',
  '%': '%',
};

/**
 * Constructs of Go's regular expression syntax and their JavaScript equivalents. A stored pattern can mix them
 * with JavaScript's syntax.
 */
const FROM_GO: Readonly<Record<string, string>> = {
  '\\A': '^',
  '\\z': '$',
  '(?P<': '(?<',
  '[:alnum:]': 'A-Za-z0-9',
  '[:alpha:]': 'A-Za-z',
  '[:blank:]': ' \\t',
  '[:digit:]': '0-9',
  '[:graph:]': '!-~',
  '[:lower:]': 'a-z',
  '[:print:]': ' -~',
  '[:punct:]': '!-/:-@\\[-`{-~',
  '[:space:]': '\\s',
  '[:upper:]': 'A-Z',
  '[:word:]': '\\w',
  '[:xdigit:]': '0-9A-Fa-f',
};
const GO_PART = /\\.|\(\?P<|\[:\^?[a-z]+:\]/g;

/** Returns the pattern for the first line of an `awslogs` event, undefined if none is set, or the reason why it is invalid. */
export function eventPattern(
  options: Readonly<Record<string, string>>,
  syntax: 'go' | 'go-or-legacy' = 'go-or-legacy',
): Pattern | string | undefined {
  const isTime = Boolean(options['awslogs-datetime-format']);
  const name = isTime ? 'awslogs-datetime-format' : 'awslogs-multiline-pattern';
  const given = options[name];
  if (!given) return undefined;
  const unknown: string[] = [];
  const timeCode = (whole: string, code: string): string => {
    if (TIME_CODES[code] === undefined) unknown.push(whole);
    return `(?:${TIME_CODES[code]})`;
  };
  const source = isTime ? given.replace(/%(.)/g, timeCode) : given;
  const invalid = `invalid value for ${name}: "${given}"`;
  if (unknown.length > 0) return `${invalid}: ${unknown[0]} is not supported`;
  const pattern = compilePattern(source);
  if (typeof pattern !== 'string') return pattern;
  const legacy = syntax === 'go' ? undefined : legacyPattern(source);
  return legacy ?? `${invalid} is not a regular expression in Go's syntax: ${pattern}`;
}

function legacyPattern(source: string): Pattern | undefined {
  const [head = '', flags = ''] = /^\(\?([ims]+)\)/.exec(source) ?? [];
  const translated = source.slice(head.length).replace(GO_PART, (part) => FROM_GO[part] ?? part);
  return compileLegacyPattern(translated, flags);
}
