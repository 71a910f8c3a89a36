import { templateError } from '../../../shared/template/error.ts';
import { FUNCTIONS, type Functions, textArgument } from '../../../shared/template/functions.ts';
import { Fields, sortedEntries, typeOf, type Value } from '../../../shared/template/values.ts';
import { bytesOf, decodeUtf8 } from './encoder.ts';

/**
 * Upper limit for the count arguments of template functions, and for the total length of the separators that `join`
 * inserts. Without it, a template could exhaust the daemon's memory.
 */
const MAX_LENGTH = 1 << 20;

/** The template functions that Docker provides for the `tag` log option, in addition to Go's built-in ones. */
export const TAG_FUNCTIONS: Functions = {
  json: (value) => jsonOf(value),
  split: (value, separator) => {
    const [text, by] = [textArgument('split', value), textArgument('split', separator)];
    return by === '' ? [...text] : text.split(by);
  },
  join: (list, ...rest) => {
    // Also accept Swarm's form, `join SEPARATOR STRING...`, which the log options of stored services and containers can use.
    if (!Array.isArray(list)) return FUNCTIONS.join?.(list, ...rest);
    const separator = textArgument('join', rest[0]);
    if (list.length * separator.length > MAX_LENGTH) throw templateError('join: result too long');
    return list.join(separator);
  },
  title: (value) =>
    textArgument('title', value).replace(/(?<=^|[^\w\P{ASCII}]|\s)\p{Ll}/gu, upperCase),
  lower: (value) => textArgument('lower', value).toLowerCase(),
  upper: (value) => textArgument('upper', value).replace(/\p{Ll}/gu, upperCase),
  pad: (value, before, after) => {
    const text = textArgument('pad', value);
    const spaces = (count: Value) => ' '.repeat(countArgument('pad', count));
    return text && `${spaces(before)}${text}${spaces(after)}`;
  },
  truncate: (value, length) =>
    decodeUtf8(
      bytesOf(textArgument('truncate', value)).subarray(0, countArgument('truncate', length)),
    ),
};

/** Go maps each character to one character, so it leaves `ß` unchanged. */
function upperCase(character: string): string {
  const upper = character.toUpperCase();
  return upper.length === character.length ? upper : character;
}

function countArgument(name: string, value: Value): number {
  if (typeof value !== 'number' || !Number.isInteger(value)) {
    throw templateError(`${name}: expected an int, not ${typeOf(value)}`);
  }
  if (value >= 0 && value <= MAX_LENGTH) return value;
  throw templateError(`${name}: ${value} is not between 0 and ${MAX_LENGTH}`);
}

/** Encodes a value as Go does, with the keys of maps in sorted order. */
function jsonOf(value: Value): string {
  if (!(value instanceof Fields || value instanceof Map)) return JSON.stringify(value ?? null);
  const entries = value instanceof Fields ? [...value.values] : sortedEntries(value);
  return `{${entries.map(([key, each]) => `${JSON.stringify(key)}:${jsonOf(each)}`).join(',')}}`;
}
