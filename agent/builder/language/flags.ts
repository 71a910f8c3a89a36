import { nearest } from '../../../shared/text/nearest.ts';
import { dockerfileError } from './source.ts';

/** The kind of an instruction flag, which takes a single value, a boolean, or one value per occurrence. */
type FlagKind = 'text' | 'switch' | 'list';

export type FlagValues<Kinds extends Readonly<Record<string, FlagKind>>> = Readonly<{
  [Name in keyof Kinds]: Kinds[Name] extends 'list'
    ? readonly string[]
    : Kinds[Name] extends 'switch'
      ? boolean | undefined
      : string | undefined;
}>;

/** Parses the `--name=value` flags of an instruction. Errors use Docker's wording. */
export function readFlags<const Kinds extends Readonly<Record<string, FlagKind>>>(
  flags: readonly string[],
  kinds: Kinds,
): FlagValues<Kinds> {
  const values = new Map<string, string | boolean | string[]>();
  for (const [name, kind] of Object.entries(kinds)) if (kind === 'list') values.set(name, []);
  for (const flag of flags) {
    const equals = flag.indexOf('=');
    const name = flag.slice(2, equals < 0 ? undefined : equals);
    const value = equals < 0 ? undefined : flag.slice(equals + 1);
    const kind = Object.hasOwn(kinds, name) ? kinds[name] : undefined;
    if (kind === undefined) {
      throw dockerfileError(`unknown flag: --${name}${didYouMean(name, Object.keys(kinds))}`);
    }
    const list = values.get(name);
    if (Array.isArray(list)) list.push(textOfFlag(name, value));
    else if (list !== undefined) throw dockerfileError(`duplicate flag specified: --${name}`);
    else values.set(name, kind === 'switch' ? isOn(name, value) : textOfFlag(name, value));
  }
  return Object.fromEntries(values) as FlagValues<Kinds>;
}

const MAX_SUGGESTION_LENGTH = 200;

/** Returns a hint such as ` (did you mean RUN?)`, or '' if no known word is similar. */
export function didYouMean(word: string, known: readonly string[]): string {
  const suggestion = nearest(word, known.slice(0, MAX_SUGGESTION_LENGTH));
  return suggestion === undefined || suggestion === word ? '' : ` (did you mean ${suggestion}?)`;
}

function textOfFlag(name: string, value: string | undefined): string {
  if (value === undefined) throw dockerfileError(`missing a value on flag: --${name}`);
  return value;
}

function isOn(name: string, value: string | undefined): boolean {
  if (value === '') throw dockerfileError(`missing a value on flag: --${name}`);
  const word = value?.toLowerCase() ?? 'true';
  if (word !== 'true' && word !== 'false') {
    throw dockerfileError(`expecting boolean value for flag --${name}, not: ${value}`);
  }
  return word === 'true';
}
