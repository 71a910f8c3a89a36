import type { Meaning } from './meaning.ts';
import { errorAt, isList, isMapping, type Node, type Place, withEntries } from './node.ts';

export type Variables = Readonly<Record<string, string | undefined>>;

/** Returns the substitute for a variable that has no value and no default. `why` is the message of `${NAME:?why}`. */
export type Unset = (name: string, why: string | undefined) => string;

const NAME = /[a-z_]\w*/iy;

/**
 * Expands `$NAME`, `${NAME}`, `${NAME:-other}`, `${NAME:+other}` and `${NAME:?why}` as Compose does. Without the colon,
 * an empty value counts as set. `other` can itself contain variables. `$$`, or a `$` that is not followed by a name, is
 * a literal dollar sign. With `nestsBraces`, `other` can also contain pairs of plain braces, as JSON does. Throws an Error
 * for unclosed or malformed braces.
 */
export function expanded(
  text: string,
  variables: Variables,
  unset: Unset,
  nestsBraces = false,
): string {
  let result = '';
  let at = 0;
  for (let dollar = text.indexOf('$'); dollar >= 0; dollar = text.indexOf('$', at)) {
    result += text.slice(at, dollar);
    const next = text[dollar + 1];
    if (next === '$') {
      result += '$';
      at = dollar + 2;
    } else if (next === '{') {
      const end = endOfBraces(text, dollar + 2, nestsBraces ? ['{', '${'] : ['${']);
      result += braces(text.slice(dollar + 2, end), variables, unset, nestsBraces);
      at = end + 1;
    } else {
      const name = nameAt(text, dollar + 1);
      result += name === '' ? '$' : (valueIn(variables, name) ?? unset(name, undefined));
      at = dollar + 1 + name.length;
    }
  }
  return result + text.slice(at);
}

/** Returns the position of the closing brace, with the first of `openings` for which the braces are balanced. */
function endOfBraces(text: string, from: number, openings: readonly string[]): number {
  for (const opening of openings) {
    let depth = 1;
    for (let at = from; at < text.length; at++) {
      if (text.startsWith(opening, at)) depth++;
      else if (text[at] === '}' && --depth === 0) return at;
    }
  }
  throw new Error(
    `"${text.slice(from - 2)}" has no closing brace: use $$ for a literal dollar sign`,
  );
}

function braces(inside: string, variables: Variables, unset: Unset, nestsBraces: boolean): string {
  const name = nameAt(inside, 0);
  const [, mark = '', rest = ''] = /^(:?[-+?])?(.*)$/s.exec(inside.slice(name.length)) ?? [];
  if (name === '' || (mark === '' && rest !== '')) {
    throw new Error(
      `"\${${inside}}" is not a valid variable reference: use \${NAME}, \${NAME:-default}, \${NAME:?message}, or $$ for a literal dollar sign`,
    );
  }
  const value = valueIn(variables, name);
  const isSet = value !== undefined && !(mark.startsWith(':') && value === '');
  const other = () => expanded(rest, variables, unset, nestsBraces);
  if (mark.endsWith('+')) return isSet ? other() : '';
  if (isSet) return value;
  if (mark.endsWith('-')) return other();
  return unset(name, mark === '' ? undefined : other());
}

function nameAt(text: string, at: number): string {
  NAME.lastIndex = at;
  return NAME.exec(text)?.[0] ?? '';
}

export const valueIn = (variables: Variables, name: string) =>
  Object.hasOwn(variables, name) ? variables[name] : undefined;

/**
 * Expands variables in all values, but not in keys. Throws ShoalError `invalid-argument` with the location. `unset` is also
 * called before the error for a required variable.
 */
export function interpolated(
  node: Node,
  variables: Variables,
  unset: (name: string, place: Place) => string,
  meaning: Meaning = 'compose',
): Node {
  const { value, place } = node;
  if (isList(value)) {
    return { ...node, value: value.map((each) => interpolated(each, variables, unset, meaning)) };
  }
  if (isMapping(value)) {
    const inside = [...value].map(
      ([key, each]) => [key, interpolated(each, variables, unset, meaning)] as const,
    );
    return withEntries(node, inside);
  }
  if (typeof value !== 'string' || !value.includes('$')) return node;
  try {
    return {
      ...node,
      value: expanded(
        value,
        variables,
        (name, why) => {
          const substitute = unset(name, place);
          if (why === undefined) return substitute;
          throw new Error(`variable ${name} is not set${why === '' ? '' : `: ${why}`}`);
        },
        meaning === 'compose',
      ),
    };
  } catch (error) {
    throw error instanceof Error && error.name === 'Error' ? errorAt(place, error.message) : error;
  }
}

/** Escapes dollar signs so that interpolation leaves the text unchanged. */
export function escaped(text: string): string {
  return text.replaceAll('$', '$$$$');
}
