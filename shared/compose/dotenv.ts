import { expanded, type Variables } from './interpolate.ts';

const BLANK = /[^\S\n]*(?:#[^\n]*)?(?:\n|$)/y;
const NAME = /[^\S\n]*(?:export[^\S\n]+)?([\w.-]+)[^\S\n]*(=?)[^\S\n]*/y;
const QUOTED = /'((?:[^'\\]|\\.)*)'|"((?:[^"\\]|\\.)*)"/sy;
const BARE = /[^\n]*/y;
/**
 * The escape sequences in double-quoted values. Any other backslash is kept. `\$` becomes `$$`, which is not
 * interpolated.
 */
const ESCAPE = /\\([nrt"\\$])/g;
const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', $: '$$' };

/**
 * Parses a `.env` file. Supports quotes, comments, `export`, multi-line values, and variable references, including
 * those to earlier lines. A name without a value maps to undefined. Throws an Error that names the invalid line.
 */
export function parseDotenv(
  text: string,
  variables: Variables,
): Readonly<Record<string, string | undefined>> {
  const found: Record<string, string | undefined> = {};
  let at = 0;
  const next = (pattern: RegExp) => {
    pattern.lastIndex = at;
    const match = pattern.exec(text);
    if (match !== null) at = pattern.lastIndex;
    return match;
  };
  const filled = (value: string) => expanded(value, { ...found, ...variables }, () => '');
  while (at < text.length) {
    const start = at;
    if (next(BLANK) !== null) continue;
    const [, name = '', sign = ''] = next(NAME) ?? [];
    const quoted = sign === '' ? null : next(QUOTED);
    if (quoted !== null) {
      const [, single, double = ''] = quoted;
      found[name] =
        single?.replaceAll("\\'", "'") ??
        filled(double.replace(ESCAPE, (_, letter) => ESCAPES[letter] ?? letter));
    } else if (sign !== '' && !/["']/.test(text[at] ?? '')) {
      found[name] = filled((next(BARE)?.[0] ?? '').replace(/ #.*/, '').trimEnd());
    } else if (name !== '') found[name] = undefined;
    if (name === '' || next(BLANK) === null) {
      const line = text.slice(0, start).split('\n').length;
      throw new Error(`line ${line}: expected NAME=VALUE with matching quotes`);
    }
  }
  return found;
}
