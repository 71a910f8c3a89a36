import { parseDuration } from '../../docker/duration.ts';
import { parseSize } from '../../docker/size.ts';
import { msToNs } from '../../docker/units.ts';
import { ShoalError } from '../../errors.ts';

export type Tree = Readonly<Record<string, unknown>>;

export function isTree(value: unknown): value is Tree {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** An invalid value in a Compose file. `path` locates it, for example `services.web.ports[0]`. */
export class PlaceError extends ShoalError {
  readonly path: string;
  constructor(path: string, text: string) {
    super('invalid-argument', `${path}: ${text}`);
    this.path = path;
  }
}

export function invalidValue(path: string, expected: string, value?: unknown): PlaceError {
  const given = value === undefined ? '' : `, not ${JSON.stringify(value)}`;
  return new PlaceError(path, `expected ${expected}${given}`);
}

/**
 * A value in a Compose file with its path. Each getter throws ShoalError `invalid-argument` if the value has the wrong
 * type.
 */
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
    throw invalidValue(this.path, 'a string', value);
  }

  /** The value as a boolean. Also accepts YAML 1.1 booleans such as `yes`, which YAML 1.2 parses as strings. */
  get flag(): boolean {
    if (typeof this.value === 'boolean') return this.value;
    const word = String(this.value).toLowerCase();
    if (['true', 'yes', 'y', 'on', '1'].includes(word)) return true;
    if (['false', 'no', 'n', 'off', '0'].includes(word)) return false;
    throw invalidValue(this.path, 'true or false', this.value);
  }

  get number(): number {
    const number =
      typeof this.value === 'string' ? Number(this.value.trim() || Number.NaN) : this.value;
    if (typeof number === 'number' && Number.isFinite(number)) return number;
    throw invalidValue(this.path, 'a number', this.value);
  }

  get count(): number {
    const { number } = this;
    if (Number.isInteger(number) && number >= 0) return number;
    throw invalidValue(this.path, 'a whole number, 0 or more', this.value);
  }

  /** A file mode. A string is octal, as for chmod. The YAML parser has already converted a number such as `0755`. */
  get mode(): number {
    if (typeof this.value === 'number') return this.count;
    const [, digits] = /^(?:0o?)?([0-7]{1,4})$/.exec(this.text) ?? [];
    if (digits === undefined) throw invalidValue(this.path, 'a mode, for example 0755', this.value);
    return Number.parseInt(digits, 8);
  }

  /** The value as a duration such as `1m30s` or `2d`. A number means seconds. */
  get durationNs(): number {
    const inHours = (_: string, count: string, unit: string) =>
      `${Number(count) * (unit === 'w' ? 168 : 24)}h`;
    const ms =
      typeof this.value === 'number'
        ? this.value * 1000
        : parseDuration(this.text.replaceAll(/([\d.]+)([dw])/g, inHours));
    if (ms !== undefined) return msToNs(ms);
    throw invalidValue(this.path, 'a duration, for example 30s', this.value);
  }

  /** The value as a size such as `512m` or `1.5g`. A plain number means bytes. */
  get bytes(): number {
    const bytes = parseSize(this.text.trim(), Math.round);
    if (bytes !== undefined) return bytes;
    throw invalidValue(this.path, 'a size, for example 512m', this.value);
  }

  get list(): readonly Entry[] {
    if (!Array.isArray(this.value)) throw invalidValue(this.path, 'a list', this.value);
    return this.value.map((item, index) => new Entry(item, `${this.path}[${index}]`));
  }

  /** The value as a list of strings. A single string counts as a list of one. */
  get texts(): readonly string[] {
    return Array.isArray(this.value) ? this.list.map((each) => each.text) : [this.text];
  }

  /** The value as a command. A single string is split as a shell would split it. */
  get command(): readonly string[] {
    return Array.isArray(this.value) ? this.texts : words(this.text, this.path);
  }

  /** The entries of a mapping or of a list of `KEY=value` strings. A key without a value is paired with undefined. */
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
    if (!isTree(this.value)) throw invalidValue(this.path, 'a mapping', this.value);
    return Object.entries(this.value).map(([key, value]) => [key, this.#child(key, value)]);
  }

  /** Returns the child with the given key. If the key is missing, the returned entry has no value. */
  at(key: string): Entry {
    if (this.isGiven && !isTree(this.value)) throw invalidValue(this.path, 'a mapping', this.value);
    return this.#child(key, isTree(this.value) ? this.value[key] : undefined);
  }

  /** Returns `{ [name]: read(this) }` for spreading into an object, or `{}` if the entry has no value. */
  as<Name extends string, T>(name: Name, read: (entry: Entry) => T): { [key in Name]?: T } {
    return this.isGiven ? ({ [name]: read(this) } as { [key in Name]?: T }) : {};
  }

  #child(key: string, value: unknown): Entry {
    return new Entry(value, this.path === '' ? key : `${this.path}.${key}`);
  }
}

/** Splits a command into words as a shell does. Whitespace separates words unless it is quoted or escaped. */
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
  // The message omits the command, because the quote is often part of an interpolated password.
  if (quote !== '') throw invalidValue(path, `a command with a closing ${quote}`);
  return word === undefined ? found : [...found, word];
}

export const isFilled = (fields: object) => Object.keys(fields).length > 0;

/** Returns `{ [name]: fields }` for spreading into an object, or `{}` if `fields` is empty. */
export function filled<Name extends string, T extends object>(
  name: Name,
  fields: T,
): { [key in Name]?: T } {
  return isFilled(fields) ? ({ [name]: fields } as { [key in Name]?: T }) : {};
}
