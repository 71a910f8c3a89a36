import { isShoalError } from '../../../shared/errors.ts';
import { refusal } from './source.ts';
import { isBlank } from './split.ts';
import { parseTextPattern, replaced, withoutEnd, withoutStart } from './text-pattern.ts';

/** The value of a variable; undefined when it is not set. */
export type Lookup = (name: string) => string | undefined;

export type ExpandOptions = Readonly<{
  /** From the directive `escape`. */
  escapeChar: string;
  /** Quotes stay as they are; variables in single quotes too. */
  keepsQuotes?: boolean;
  /** Quotes are characters like any others, as in the text of a heredoc. */
  ignoresQuotes?: boolean;
  /** `$NAME` stays when it is not set. */
  keepsUnset?: boolean;
}>;

/** `${A:-${B:-...}}`: no person writes more. */
const MOST_LEVELS = 50;
/** Of all variables in one text. `ENV A=$A$A`, sixty times, would fill any memory. */
const MOST_CHARACTERS = 1024 ** 2;
/** Matching a pattern takes up to its length times the value's length. */
const MAX_COMPARISONS = 32_000_000;
/** Of the text in a message. */
const MOST_SHOWN = 200;

/** Puts in variables, and takes quotes and escapes away, as a shell would do for one word. */
export function expand(text: string, lookup: Lookup, options: ExpandOptions): string {
  return new Expander(text, lookup, options).all().text;
}

/** The same, cut at blanks outside quotes, also those that come from variables. */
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
      return this.#until(undefined, false);
    } catch (error) {
      if (!isShoalError(error)) throw error;
      const text = this.#text.slice(0, MOST_SHOWN);
      throw refusal(`failed to process ${JSON.stringify(text)}: ${error.message}`);
    }
  }

  /** Up to `stop`, which is left behind, or to the end. */
  #until(stop: string | undefined, keepsEscapes: boolean): Output {
    if (++this.#level > MOST_LEVELS) throw refusal('variables are nested too deeply');
    const output = new Output();
    for (;;) {
      const char = this.#text.charAt(this.#at);
      if (char === '' || char === stop) break;
      this.#one(char, output, keepsEscapes);
    }
    this.#level--;
    if (stop !== undefined && this.#at >= this.#text.length) {
      throw refusal(`syntax error: missing '${stop}'`);
    }
    this.#at++;
    return output;
  }

  #one(char: string, output: Output, keepsEscapes: boolean): void {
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
      throw refusal('unexpected end of statement while looking for matching single-quote');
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
        throw refusal('unexpected end of statement while looking for matching double-quote');
      }
      if (char === '"') break;
      if (char === '$') {
        parts.push(this.#dollar());
        continue;
      }
      const next = this.#text.charAt(this.#at + 1);
      // An escape before any other character stands for itself.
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
    if (first === '') throw refusal("syntax error: missing '}'");
    if ('{}:'.includes(first)) throw refusal('syntax error: bad substitution');
    const name = this.#name();
    const value = this.#value(name);
    const change = this.#change(value, name);
    return value === undefined && this.#options.keepsUnset === true ? this.#unset(start) : change;
  }

  /** What follows the name in braces. */
  #change(value: string | undefined, name: string): string {
    const sign = this.#text.charAt(this.#at++);
    if (sign === '}') return value ?? '';
    if (sign === '/') return this.#replacement(value ?? '');
    if (sign === '#' || sign === '%') return this.#shortened(value ?? '', sign);
    const isColon = sign === ':';
    const kind = isColon ? this.#text.charAt(this.#at++) : sign;
    if (sign === '' || (isColon && kind === '')) throw refusal("syntax error: missing '}'");
    if (!'-+?'.includes(kind)) {
      throw refusal(`unsupported modifier (${isColon ? ':' : ''}${kind}) in substitution`);
    }
    const word = this.#until('}', false).text;
    const isSet = value !== undefined && !(isColon && value === '');
    if (kind === '+') return isSet ? word : '';
    if (isSet) return value;
    if (kind === '-') return word;
    // Names that are to be kept are only shown to people.
    if (this.#options.keepsUnset === true) return '';
    const problem = value === undefined ? 'unset' : 'empty';
    throw refusal(`${name}: ${word || `is not allowed to be ${problem}`}`);
  }

  #shortened(value: string, sign: '#' | '%'): string {
    const takesMost = this.#text.charAt(this.#at) === sign;
    if (takesMost) this.#at++;
    const pattern = this.#pattern('}', value);
    return sign === '#'
      ? withoutStart(value, pattern, takesMost)
      : withoutEnd(value, pattern, takesMost);
  }

  #replacement(value: string): string {
    const isForAll = this.#text.charAt(this.#at) === '/';
    if (isForAll) this.#at++;
    const pattern = this.#pattern('/', value);
    return replaced(value, pattern, this.#until('}', true).text, isForAll);
  }

  #pattern(stop: string, value: string) {
    const { text } = this.#until(stop, true);
    this.#comparisons += text.length * value.length;
    if (this.#comparisons > MAX_COMPARISONS)
      throw refusal('its patterns are too long for the values of their variables');
    return parseTextPattern(text, this.#options.escapeChar);
  }

  #value(name: string): string | undefined {
    const value = this.#lookup(name);
    this.#characters += value?.length ?? 0;
    if (this.#characters > MOST_CHARACTERS) throw refusal('its variables are longer than 1 MB');
    return value;
  }

  #name(): string {
    const [name = ''] = matchAt(NAME, this.#text, this.#at) ?? [];
    this.#at += name.length;
    return name;
  }

  /** As written, from `start` to here. */
  #unset(start: number): string {
    return this.#options.keepsUnset === true ? this.#text.slice(start, this.#at) : '';
  }
}

/** Names, `$1`, and the shell's own such as `$?`: those are never set here. */
const NAME = /\p{Nd}+|[\p{L}_][\p{L}\p{Nd}_]*|[@*#?\-$!]/uy;

function matchAt(pattern: RegExp, text: string, at: number): RegExpExecArray | null {
  pattern.lastIndex = at;
  return pattern.exec(text);
}

class Output {
  text = '';
  readonly #words: string[] = [];
  #word = '';

  /** Cut into words at its blanks. */
  add(text: string): void {
    this.text += text;
    for (const char of text) {
      if (isBlank(char)) this.#end();
      else this.#word += char;
    }
  }

  /** Part of one word, whatever it has. */
  addWhole(text: string): void {
    this.text += text;
    this.#word += text;
  }

  words(): readonly string[] {
    this.#end();
    return this.#words;
  }

  #end(): void {
    if (this.#word !== '') this.#words.push(this.#word);
    this.#word = '';
  }
}
