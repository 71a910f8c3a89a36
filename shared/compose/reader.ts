import { ShoalError } from '../errors.ts';
import { parseDuration } from '../model/duration.ts';
import { msToNs } from '../model/units.ts';

export type Tree = Readonly<Record<string, unknown>>;

export function isTree(value: unknown): value is Tree {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** A value that is wrong: `path` is its place in the file, as `services.web.ports[0]`. */
export class PlaceError extends ShoalError {
  readonly path: string;
  constructor(path: string, text: string) {
    super('invalid-argument', `${path}: ${text}`);
    this.path = path;
  }
}

export function wrong(path: string, expected: string, value?: unknown): PlaceError {
  const given = value === undefined ? '' : `, not ${JSON.stringify(value)}`;
  return new PlaceError(path, `expected ${expected}${given}`);
}

/** A value of a compose file and its place. Each reader throws ShoalError `invalid-argument` for what it cannot take. */
export class Entry {
  readonly value: unknown;
  readonly path: string;

  constructor(value: unknown, path: string) {
    this.value = value;
    this.path = path;
  }

  get isGiven(): boolean {
    return this.value !== undefined && this.value !== null;
  }

  get text(): string {
    const { value } = this;
    if (typeof value === 'string') return value;
    if (typeof value === 'number' || typeof value === 'boolean') return String(value);
    throw wrong(this.path, 'a text', value);
  }

  /** With the words of YAML 1.1, which are texts today. */
  get flag(): boolean {
    if (typeof this.value === 'boolean') return this.value;
    const word = String(this.value).toLowerCase();
    if (['true', 'yes', 'y', 'on', '1'].includes(word)) return true;
    if (['false', 'no', 'n', 'off', '0'].includes(word)) return false;
    throw wrong(this.path, 'true or false', this.value);
  }

  get number(): number {
    const number =
      typeof this.value === 'string' ? Number(this.value.trim() || Number.NaN) : this.value;
    if (typeof number === 'number' && Number.isFinite(number)) return number;
    throw wrong(this.path, 'a number', this.value);
  }

  get count(): number {
    const { number } = this;
    if (Number.isInteger(number) && number >= 0) return number;
    throw wrong(this.path, 'a whole number, 0 or more', this.value);
  }

  /** A file mode. A string is octal, as for chmod. The YAML parser has already converted a number such as `0755`. */
  get mode(): number {
    if (typeof this.value === 'number') return this.count;
    const [, digits] = /^(?:0o?)?([0-7]{1,4})$/.exec(this.text) ?? [];
    if (digits === undefined) throw wrong(this.path, 'a mode, for example 0755', this.value);
    return Number.parseInt(digits, 8);
  }

  /** `1m30s`; a number is seconds. */
  get durationNs(): number {
    const ms = typeof this.value === 'number' ? this.value * 1000 : parseDuration(this.text);
    if (ms !== undefined) return msToNs(ms);
    throw wrong(this.path, 'a duration, for example 30s', this.value);
  }

  /** `512m`, `1.5g`, or bytes. */
  get bytes(): number {
    const match = /^(\d+(?:\.\d+)?) *([kmgt]?)(?:i?b)?$/i.exec(this.text.trim());
    if (match === null) throw wrong(this.path, 'a size, for example 512m', this.value);
    const power = ['', 'k', 'm', 'g', 't'].indexOf((match[2] ?? '').toLowerCase());
    return Math.round(Number(match[1]) * 1024 ** power);
  }

  get list(): readonly Entry[] {
    if (!Array.isArray(this.value)) throw wrong(this.path, 'a list', this.value);
    return this.value.map((item, index) => new Entry(item, `${this.path}[${index}]`));
  }

  /** A list, or the one text that stands for it. */
  get texts(): readonly string[] {
    return Array.isArray(this.value) ? this.list.map((each) => each.text) : [this.text];
  }

  /** As a list, or as one text that a shell would split. */
  get command(): readonly string[] {
    return Array.isArray(this.value) ? this.texts : words(this.text, this.path);
  }

  /** `KEY: value`, or a list of `KEY=value`; a key without a value has undefined. */
  get pairs(): readonly (readonly [string, string | undefined])[] {
    if (Array.isArray(this.value)) {
      return this.texts.map((text) => {
        const at = text.indexOf('=');
        return at < 0 ? [text, undefined] : [text.slice(0, at), text.slice(at + 1)];
      });
    }
    return this.entries.map(([key, each]) => [key, each.isGiven ? each.text : undefined]);
  }

  get words(): Readonly<Record<string, string>> {
    return Object.fromEntries(this.pairs.map(([key, value]) => [key, value ?? '']));
  }

  get entries(): readonly (readonly [string, Entry])[] {
    if (!isTree(this.value)) throw wrong(this.path, 'a mapping', this.value);
    return Object.entries(this.value).map(([key, value]) => [key, this.#child(key, value)]);
  }

  /** One without a value where the key is missing. */
  at(key: string): Entry {
    if (this.isGiven && !isTree(this.value)) throw wrong(this.path, 'a mapping', this.value);
    return this.#child(key, isTree(this.value) ? this.value[key] : undefined);
  }

  /** What `read` makes of it, as an entry of an object; none where nothing is given. */
  as<Name extends string, T>(name: Name, read: (entry: Entry) => T): { [key in Name]?: T } {
    return this.isGiven ? ({ [name]: read(this) } as { [key in Name]?: T }) : {};
  }

  #child(key: string, value: unknown): Entry {
    return new Entry(value, this.path === '' ? key : `${this.path}.${key}`);
  }
}

/** Splits as a shell does: blanks part words, quotes and backslashes keep them. */
export function words(text: string, path: string): readonly string[] {
  const found: string[] = [];
  let word: string | undefined;
  let quote = '';
  for (let at = 0; at < text.length; at++) {
    const letter = text[at] ?? '';
    if (quote !== '') {
      if (letter === quote) quote = '';
      else if (letter === '\\' && quote === '"' && /["\\$`]/.test(text[at + 1] ?? '')) {
        word += text[++at] ?? '';
      } else word += letter;
    } else if (letter === '"' || letter === "'") {
      quote = letter;
      word ??= '';
    } else if (letter === '\\') word = (word ?? '') + (text[++at] ?? '');
    else if (/\s/.test(letter)) {
      if (word !== undefined) found.push(word);
      word = undefined;
    } else word = (word ?? '') + letter;
  }
  if (quote !== '') throw wrong(path, `a command whose ${quote} is closed`, text);
  return word === undefined ? found : [...found, word];
}

export const isFilled = (fields: object) => Object.keys(fields).length > 0;

/** The fields as an entry of an object; none where they are empty. */
export function filled<Name extends string, T extends object>(
  name: Name,
  fields: T,
): { [key in Name]?: T } {
  return isFilled(fields) ? ({ [name]: fields } as { [key in Name]?: T }) : {};
}
