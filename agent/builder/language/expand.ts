import { isShoalError } from '../../../shared/errors.ts';
import { dockerfileError } from './source.ts';
import { isBlank } from './split.ts';
import { parseTextPattern, replacePattern, withoutEnd, withoutStart } from './text-pattern.ts';

/** Returns the value of a variable, or undefined if it is not set. */
export type Lookup = (name: string) => string | undefined;

export type ExpandOptions = Readonly<{
  /** The character set by the `escape` directive. */
  escapeChar: string;
  /** Keeps quotes in the output. Variables in single quotes are still not expanded. */
  keepsQuotes?: boolean;
  /** Treats quotes as ordinary characters, as in the body of a heredoc. */
  ignoresQuotes?: boolean;
  /** Leaves `$NAME` unchanged if the variable is not set. */
  keepsUnset?: boolean;
}>;

/** Maximum nesting depth of `${A:-${B:-...}}`. Real Dockerfiles stay far below it. */
const MAX_DEPTH = 50;
/**
 * Maximum total length of the variables in one string. Without it, sixty repetitions of `ENV A=$A$A` would exhaust
 * memory.
 */
const MAX_CHARACTERS = 1024 ** 2;
/**
 * Maximum number of character comparisons for pattern matching. One match can take the pattern's length times the
 * value's length.
 */
const MAX_COMPARISONS = 32_000_000;
/** Maximum number of input characters quoted in an error message. */
const MAX_QUOTED_CHARS = 200;

/** Expands variables and removes quotes and escapes, as a shell does for a single word. */
export function expand(text: string, lookup: Lookup, options: ExpandOptions): string {
  return new Expander(text, lookup, options).all().text;
}

/** Like expand(), but splits the result at unquoted whitespace, including whitespace in the values of variables. */
export function expandWords(
  text: string,
  lookup: Lookup,
  options: ExpandOptions,
): readonly string[] {
  return new Expander(text, lookup, options).all().words();
}

class Expander {
  readonly #text: string;
  readonly #lookup: Lookup;
  readonly #options: ExpandOptions;
  #at = 0;
  #level = 0;
  #characters = 0;
  #comparisons = 0;

  constructor(text: string, lookup: Lookup, options: ExpandOptions) {
    this.#text = text;
    this.#lookup = lookup;
    this.#options = options;
  }

  all(): Output {
    try {
      return this.#expandUntil(undefined, false);
    } catch (error) {
      if (!isShoalError(error)) throw error;
      const text = this.#text.slice(0, MAX_QUOTED_CHARS);
      throw dockerfileError(`failed to process ${JSON.stringify(text)}: ${error.message}`);
    }
  }

  /** Expands up to and including the character `stop`, or to the end of the input if `stop` is undefined. */
  #expandUntil(stop: string | undefined, keepsEscapes: boolean): Output {
    if (++this.#level > MAX_DEPTH) throw dockerfileError('variables are nested too deeply');
    const output = new Output();
    for (;;) {
      const char = this.#text.charAt(this.#at);
      if (char === '' || char === stop) break;
      this.#expandChar(char, output, keepsEscapes);
    }
    this.#level--;
    if (stop !== undefined && this.#at >= this.#text.length) {
      throw dockerfileError(`syntax error: missing '${stop}'`);
    }
    this.#at++;
    return output;
  }

  #expandChar(char: string, output: Output, keepsEscapes: boolean): void {
    const { escapeChar, ignoresQuotes = false } = this.#options;
    if (char === '$') output.add(this.#dollar());
    else if (char === "'" && !ignoresQuotes) output.addWhole(this.#singleQuoted());
    else if (char === '"' && !ignoresQuotes) output.addWhole(this.#doubleQuoted(keepsEscapes));
    else if (char === escapeChar) {
      const next = this.#text.charAt(this.#at + 1);
      output.addWhole(keepsEscapes ? char + next : next);
      this.#at += 2;
    } else {
      output.add(char);
      this.#at++;
    }
  }

  #singleQuoted(): string {
    const end = this.#text.indexOf("'", this.#at + 1);
    if (end < 0) {
      throw dockerfileError('unexpected end of statement while looking for matching single-quote');
    }
    const inside = this.#text.slice(this.#at + 1, end);
    this.#at = end + 1;
    return this.#options.keepsQuotes === true ? `'${inside}'` : inside;
  }

  #doubleQuoted(keepsEscapes: boolean): string {
    const { escapeChar, keepsQuotes = false } = this.#options;
    const parts: string[] = [];
    this.#at++;
    for (;;) {
      const char = this.#text.charAt(this.#at);
      if (char === '') {
        throw dockerfileError(
          'unexpected end of statement while looking for matching double-quote',
        );
      }
      if (char === '"') break;
      if (char === '$') {
        parts.push(this.#dollar());
        continue;
      }
      const next = this.#text.charAt(this.#at + 1);
      // Inside double quotes, the escape character is literal unless it precedes `"`, `$` or another escape character.
      const isEscape = char === escapeChar && ['"', '$', escapeChar].includes(next);
      parts.push(isEscape && !keepsEscapes ? next : char + (isEscape ? next : ''));
      this.#at += isEscape ? 2 : 1;
    }
    this.#at++;
    const inside = parts.join('');
    return keepsQuotes ? `"${inside}"` : inside;
  }

  #dollar(): string {
    const start = this.#at;
    this.#at++;
    if (this.#text.charAt(this.#at) === '{') return this.#braces(start);
    const name = this.#name();
    if (name === '') return '$';
    return this.#value(name) ?? this.#unset(start);
  }

  #braces(start: number): string {
    this.#at++;
    const first = this.#text.charAt(this.#at);
    if (first === '') throw dockerfileError("syntax error: missing '}'");
    if ('{}:'.includes(first)) throw dockerfileError('syntax error: bad substitution');
    const name = this.#name();
    const value = this.#value(name);
    const change = this.#applyModifier(value, name);
    return value === undefined && this.#options.keepsUnset === true ? this.#unset(start) : change;
  }

  /** Parses and applies the modifier that follows the name in `${NAME...}`. */
  #applyModifier(value: string | undefined, name: string): string {
    const sign = this.#text.charAt(this.#at++);
    if (sign === '}') return value ?? '';
    if (sign === '/') return this.#replacement(value ?? '');
    if (sign === '#' || sign === '%') return this.#trimPattern(value ?? '', sign);
    const isColon = sign === ':';
    const kind = isColon ? this.#text.charAt(this.#at++) : sign;
    if (sign === '' || (isColon && kind === '')) throw dockerfileError("syntax error: missing '}'");
    if (!'-+?'.includes(kind)) {
      throw dockerfileError(`unsupported modifier (${isColon ? ':' : ''}${kind}) in substitution`);
    }
    const word = this.#expandUntil('}', false).text;
    const isSet = value !== undefined && !(isColon && value === '');
    if (kind === '+') return isSet ? word : '';
    if (isSet) return value;
    if (kind === '-') return word;
    // With `keepsUnset` the result is only displayed, so a missing value is not an error.
    if (this.#options.keepsUnset === true) return '';
    const problem = value === undefined ? 'unset' : 'empty';
    throw dockerfileError(`${name}: ${word || `is not allowed to be ${problem}`}`);
  }

  #trimPattern(value: string, sign: '#' | '%'): string {
    const isGreedy = this.#text.charAt(this.#at) === sign;
    if (isGreedy) this.#at++;
    const pattern = this.#pattern('}', value);
    return sign === '#'
      ? withoutStart(value, pattern, isGreedy)
      : withoutEnd(value, pattern, isGreedy);
  }

  #replacement(value: string): string {
    const isForAll = this.#text.charAt(this.#at) === '/';
    if (isForAll) this.#at++;
    const pattern = this.#pattern('/', value);
    return replacePattern(value, pattern, this.#expandUntil('}', true).text, isForAll);
  }

  #pattern(stop: string, value: string) {
    const { text } = this.#expandUntil(stop, true);
    this.#comparisons += text.length * value.length;
    if (this.#comparisons > MAX_COMPARISONS)
      throw dockerfileError(
        'pattern substitution is too expensive: shorten the patterns or the variable values',
      );
    return parseTextPattern(text, this.#options.escapeChar);
  }

  #value(name: string): string | undefined {
    const value = this.#lookup(name);
    this.#characters += value?.length ?? 0;
    if (this.#characters > MAX_CHARACTERS)
      throw dockerfileError('the expanded variables exceed 1 MB');
    return value;
  }

  #name(): string {
    const [name = ''] = matchAt(NAME, this.#text, this.#at) ?? [];
    this.#at += name.length;
    return name;
  }

  /**
   * Returns the expansion of an unset variable. With `keepsUnset`, this is the source text from `start` to the current
   * position.
   */
  #unset(start: number): string {
    return this.#options.keepsUnset === true ? this.#text.slice(start, this.#at) : '';
  }
}

/**
 * Matches variable names, positional parameters such as `$1`, and special parameters such as `$?`. The last two are
 * never set.
 */
const NAME = /\p{Nd}+|[\p{L}_][\p{L}\p{Nd}_]*|[@*#?\-$!]/uy;

function matchAt(pattern: RegExp, text: string, at: number): RegExpExecArray | null {
  pattern.lastIndex = at;
  return pattern.exec(text);
}

class Output {
  text = '';
  readonly #words: string[] = [];
  #word = '';

  /** Appends text and splits it into words at whitespace. */
  add(text: string): void {
    this.text += text;
    for (const char of text) {
      if (isBlank(char)) this.#endWord();
      else this.#word += char;
    }
  }

  /** Appends text to the current word without splitting it. */
  addWhole(text: string): void {
    this.text += text;
    this.#word += text;
  }

  words(): readonly string[] {
    this.#endWord();
    return this.#words;
  }

  #endWord(): void {
    if (this.#word !== '') this.#words.push(this.#word);
    this.#word = '';
  }
}
