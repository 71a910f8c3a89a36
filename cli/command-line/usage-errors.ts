import { nearest } from '../../shared/text/nearest.ts';
import { UnknownFlagError, UsageError } from './arguments.ts';
import type { Entry, Flags } from './command.ts';

/** A flag as the user typed it. `rawName` includes the dashes, and `inlineValue` is true if the value followed `=`. */
export type GivenFlag = Readonly<{
  name: string;
  rawName: string;
  value: string | undefined;
  inlineValue: boolean | undefined;
}>;

/**
 * Returns an error for the first flag that is unknown or misused for the command at `path`, or undefined if all flags
 * are valid.
 */
export function flagError(
  given: readonly GivenFlag[],
  path: string,
  flags: Flags,
  entries: readonly Entry[],
): UsageError | undefined {
  for (const { name, rawName, value, inlineValue } of given) {
    const flag = Object.hasOwn(flags, name) ? flags[name] : undefined;
    if (flag === undefined) {
      const hint = hintFor(name, path, Object.keys(flags), entries);
      return new UnknownFlagError(`unknown flag ${rawName}${hint}`);
    }
    if (flag.value === undefined) {
      if (value !== undefined) return new UsageError(`--${name} takes no value`);
    } else if (value === undefined || (!inlineValue && /^-./.test(value))) {
      // A following argument that starts with a dash is more likely another flag than a value.
      return new UsageError(`--${name} needs a value: --${name}=VALUE`);
    }
  }
  return undefined;
}

function hintFor(
  name: string,
  path: string,
  known: readonly string[],
  entries: readonly Entry[],
): string {
  if (name === 'stale') return ` for "${path}": only list commands accept --stale`;
  const suggestion = nearest(name, known);
  if (suggestion !== undefined) return `: did you mean --${suggestion}?`;
  const owners = entries.flatMap((entry) =>
    ('commands' in entry ? entry.commands : [entry])
      .filter(({ flags = {} }) => Object.hasOwn(flags, name))
      .map((command) => `"${entry === command ? '' : `${entry.name} `}${command.name}"`),
  );
  if (owners.length === 0) return `: see "${path} --help"`;
  return ` for "${path}": it is a flag of ${owners.join(' and ')}`;
}

/** Returns the error for an unknown command, with a suggestion if a similar command exists. */
export function unknownCommand(
  entries: readonly Entry[],
  noun: string,
  verb: string | undefined,
): UsageError {
  const group = entries.find(({ name }) => name === noun);
  const typed = [noun, verb].filter((word) => word !== undefined).join(' ');
  const [given = '', known] =
    group !== undefined && 'commands' in group ? [verb, group.commands] : [noun, entries];
  const suggestion = nearest(
    given,
    known.map(({ name }) => name),
  );
  const path = group === undefined ? '' : `${noun} `;
  const hint = suggestion === undefined ? '' : `: did you mean "shoal ${path}${suggestion}"?`;
  return new UsageError(`unknown command "${typed}"${hint}`);
}
