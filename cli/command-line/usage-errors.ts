import { UnknownWordError, UsageError } from './arguments.ts';
import type { Flag, FlagSyntax } from './command.ts';
import { commandAdvice, flagAdvice, similarWord } from './guesses.ts';
import { lookUp, type NamedCommand } from './lookup.ts';

/** A longer list of the commands that have a flag does not help to find the intended one. */
const MAX_OWNERS = 3;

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
  flags: FlagSyntax,
  commands: readonly NamedCommand[],
): UsageError | undefined {
  for (const one of given) {
    const { name, rawName } = one;
    const flag = Object.hasOwn(flags, name) ? flags[name] : undefined;
    if (flag === undefined) {
      const hint = hintFor(name, path, Object.keys(flags), commands);
      return new UnknownWordError(`unknown flag ${rawName}${hint}`);
    }
    const error = valueError(one, flag);
    if (error !== undefined) return error;
  }
  return undefined;
}

/** Returns an error if a flag lacks its value, or has a value although it takes none. */
export function valueError(
  { name, value, inlineValue }: GivenFlag,
  flag: Pick<Flag, 'value'>,
): UsageError | undefined {
  if (flag.value === undefined)
    return value === undefined ? undefined : new UsageError(`--${name} takes no value`);
  // A following argument that starts with a dash is more likely another flag than a value.
  if (value === undefined || (!inlineValue && /^-./.test(value)))
    return new UsageError(`--${name} needs a value: --${name}=VALUE`);
  return undefined;
}

function hintFor(
  name: string,
  path: string,
  known: readonly string[],
  commands: readonly NamedCommand[],
): string {
  if (name === 'stale') return ` for "${path}": only list commands accept --stale`;
  if (name === 'environment')
    return ` for "${path}": it does not use the project. To select a cluster, use --context`;
  const advice = flagAdvice(path.replace('shoal ', ''), [name]);
  if (advice !== undefined) return ` for "${path}": ${advice}`;
  const suggestion = similarWord(name, known);
  if (suggestion !== undefined) return `: did you mean --${suggestion}?`;
  const owners = commands
    .filter(({ command: { flags = {} } }) => Object.hasOwn(flags, name))
    .map((owner) => `"${owner.path}"`);
  if (owners.length === 0 || owners.length > MAX_OWNERS) return `: see "${path} --help"`;
  return ` for "${path}": it is a flag of ${owners.join(' and ')}`;
}

/** Returns the error for `words`, which name no command, with the command that the user probably means. */
export function unknownCommand(
  words: readonly string[],
  given: readonly GivenFlag[],
  commands: readonly NamedCommand[],
): UsageError {
  const { path, length } = lookUp(words, commands);
  const typed = words.slice(0, Math.max(length, 1) + 1).join(' ');
  const flags = given.map(({ name }) => name);
  const advice =
    commandAdvice(words, flags, commands) ??
    `see "shoal ${path === '' ? 'help --all' : `${path} --help`}"`;
  return new UnknownWordError(`unknown command "${typed}": ${advice}`);
}
