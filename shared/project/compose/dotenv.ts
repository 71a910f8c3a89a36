import { messageOf, ShoalError } from '../../errors.ts';
import { expanded, type Variables } from './interpolate.ts';
import type { Meaning } from './meaning.ts';

const BLANK = /[^\S\n]*(?:#[^\n]*)?(?:\n|$)/y;
const NAME = /[^\S\n]*(?:export[^\S\n]+)?([\p{L}\p{N}_.[\]-]+)[^\S\n]*([=:]?)[^\S\n]*/uy;
const QUOTED = /'([^'\\]*(?:\\.[^'\\]*)*)'|"([^"\\]*(?:\\.[^"\\]*)*)"/sy;
const BARE = /[^\n]*/y;
/**
 * The escape sequences in double-quoted values. Any other backslash is kept. `\$` becomes `$$`, which is not
 * interpolated.
 */
const ESCAPE = {
  compose: /\\([abfnrtv"\\$]|0[0-3][0-7]{2})/g,
  swarm: /\\([nrt"\\$])/g,
};
const ESCAPES: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
  $: '$$',
};

/** Maximum number of characters that references can add to a file. Each line can double the length of an earlier value. */
const MAX_GROWTH = 16 * 2 ** 20;

const unescaped = (code: string) =>
  code.startsWith('0') ? String.fromCharCode(Number.parseInt(code, 8)) : (ESCAPES[code] ?? code);

type DotenvOptions = Readonly<{
  meaning?: Meaning;
  /** The values from earlier files. A reference uses them only if neither `variables` nor this file has the name. */
  earlier?: Variables;
  /** Called for a reference to a variable that has no value and no default. */
  onUnset?: (name: string, line: number) => void;
  /** The substitute for a required variable that is not set. By default, such a reference is an error. */
  missing?: string | undefined;
}>;

/**
 * Parses a `.env` file. Supports quotes, comments, `export`, multi-line values, and variable references, including
 * those to earlier lines. A name without a value maps to its value in `variables`, if any. Throws an Error that names the invalid line.
 */
export function parseDotenv(
  text: string,
  variables: Variables,
  { meaning = 'compose', earlier = {}, onUnset, missing }: DotenvOptions = {},
): Readonly<Record<string, string | undefined>> {
  const found = new Map<string, string | undefined>();
  const known: Record<string, string | undefined> = Object.create(null);
  Object.assign(known, earlier, variables);
  const define = (name: string, value: string | undefined) => {
    found.set(name, value);
    if (!Object.hasOwn(variables, name)) known[name] = value;
  };
  let at = 0;
  const next = (pattern: RegExp) => {
    pattern.lastIndex = at;
    const match = pattern.exec(text);
    if (match !== null) at = pattern.lastIndex;
    return match;
  };
  let line = 1;
  let growth = 0;
  const invalid = (reason: string) => new Error(`line ${line}: ${reason}`);
  const filled = (value: string) => {
    // The parser's own message quotes the value, which can be a password.
    let reason = 'invalid variable reference: use $$ for a literal dollar sign';
    let result: string;
    try {
      result = expanded(value, known, (name, why) => {
        if (why !== undefined && meaning !== 'swarm') {
          if (missing !== undefined) return missing;
          onUnset?.(name, line);
          reason = `variable ${name} is not set${why === '' ? '' : `: ${why}`}`;
          throw new Error(reason);
        }
        onUnset?.(name, line);
        return '';
      });
    } catch {
      throw invalid(reason);
    }
    growth += result.length - value.length;
    if (growth <= MAX_GROWTH) return result;
    throw invalid('the references to variables add more than 16 MiB to the values of the file');
  };
  for (let start = 0; at < text.length; ) {
    for (; start < at; start++) if (text[start] === '\n') line++;
    if (next(BLANK) !== null) continue;
    const [, name = '', sign = ''] = next(NAME) ?? [];
    const quoted = sign === '' ? null : next(QUOTED);
    if (quoted !== null) {
      const [, single, double = ''] = quoted;
      define(
        name,
        single?.replaceAll("\\'", "'") ??
          filled(
            double.replace(ESCAPE[meaning === 'swarm' ? 'swarm' : 'compose'], (_, code) =>
              unescaped(code),
            ),
          ),
      );
    } else if (sign !== '' && !/["']/.test(text[at] ?? '')) {
      define(name, filled((next(BARE)?.[0] ?? '').replace(/ #.*/, '').trimEnd()));
    } else if (name !== '') {
      const given = Object.hasOwn(variables, name) ? variables[name] : undefined;
      define(name, meaning === 'swarm' ? undefined : (given ?? found.get(name)));
    }
    if (name === '' || next(BLANK) === null) {
      throw invalid('expected NAME=VALUE with matching quotes');
    }
  }
  return Object.fromEntries(found);
}

/** Calls `read` and adds the path of the file to any error. */
export function atFile<T>(path: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw new ShoalError('invalid-argument', `${path}, ${messageOf(error)}`, { cause: error });
  }
}

const LINE_BREAKS: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r' };

/** Returns the line, without its line break, from which `parseDotenv` reads exactly this value. */
export function dotenvLine(name: string, value: string): string {
  if (/^[\w.,:/@%+=-]*$/.test(value)) return `${name}=${value}`;
  return `${name}="${value.replace(/[\\"$\n\r]/g, (found) => LINE_BREAKS[found] ?? `\\${found}`)}"`;
}
