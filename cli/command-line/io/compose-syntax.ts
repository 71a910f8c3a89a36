// Rewrites a command line with the flags of `docker compose` to one with Shoal's flags.

import { UnknownWordError } from '../arguments.ts';
import { type Command, type FlagSyntax, type Flags, GLOBAL_FLAGS } from '../command.ts';
import {
  COMPOSE_GLOBAL_FLAGS,
  type ComposeFlag,
  type ComposeFlags,
  composeFlagsOf,
} from '../compose-flags.ts';
import { type NamedCommand, nextWords } from '../lookup.ts';
import { type GivenFlag, valueError } from '../usage-errors.ts';
import { tokensOf } from './tokens.ts';

/**
 * Spells out the short flags before the command's name whose meaning does not depend on the command. `-v` is the version
 * there. `-f` is Compose's `--file` if a value follows it, as in `shoal -f prod.yaml logs -f`.
 */
export function withLeadingFlags(
  args: readonly string[],
  known: FlagSyntax,
  commands: readonly NamedCommand[],
): readonly string[] {
  const tokens = tokensOf(args, known);
  const start = tokens.find(({ kind }) => kind !== 'option')?.index ?? args.length;
  const names = [...nextWords('', commands), 'help'];
  for (const { index } of tokens.filter((token) => token.index < start)) {
    const [word = '', next = '--'] = args.slice(index);
    const isFile = word === '-f' && !/^-./.test(next) && !names.includes(next);
    const long = word === '-v' ? '--version' : isFile ? '--file' : undefined;
    if (long !== undefined) return withLeadingFlags(args.with(index, long), known, commands);
  }
  return args;
}

/**
 * Translates Compose's flags in the command line of a project command. `nameIndexes` are the positions of the words of
 * its name. Throws a UsageError with the alternative for a flag that has no equivalent.
 */
export function withoutComposeFlags(
  args: readonly string[],
  { path, command }: NamedCommand,
  nameIndexes: readonly number[],
): readonly string[] {
  const start = nameIndexes[0] ?? 0;
  const translate = (part: readonly string[], flags: ComposeFlags, passesAfter = part.length) =>
    translated(part, `shoal ${path}`, command, flags, passesAfter);
  const following = composeFlagsOf(path);
  // Before the name, `-p` is the project, also for a command that has another `-p` in Compose.
  const leading = { ...COMPOSE_GLOBAL_FLAGS, ...following };
  // Compose passes everything after the service to the container, so no flag there is one of Compose.
  const passed = nameIndexes.length + (command.passesAfter ?? args.length + 1) - 1;
  const parts = [
    translate(args.slice(0, start), leading),
    translate(args.slice(start), following, passed),
  ];
  const cancelled = parts.flatMap((part) => part.cancelled);
  return parts.flatMap(({ words }) => words).filter((word) => !cancelled.includes(word));
}

function translated(
  args: readonly string[],
  title: string,
  command: Command,
  flags: ComposeFlags,
  passesAfter: number,
): Readonly<{ words: readonly string[]; cancelled: readonly string[] }> {
  const own: Flags = command.flags ?? {};
  const foreign = foreignFlags(own, flags);
  const known: FlagSyntax = { ...own, ...foreign, ...GLOBAL_FLAGS };
  const tokens = tokensOf(args, known);
  const end = tokens.filter(({ kind }) => kind === 'positional')[passesAfter]?.index ?? args.length;
  const given = tokens.filter(({ index }) => index < end);
  const cancelled: string[] = [];
  const words = given.flatMap((token): readonly string[] => {
    if (token.kind !== 'option') return [args[token.index] ?? ''];
    const flag = Object.hasOwn(foreign, token.name) ? foreign[token.name] : undefined;
    if (flag === undefined) return spelled(token, Object.hasOwn(known, token.name));
    if ('advice' in flag)
      throw new UnknownWordError(`"${title}" does not support ${token.rawName}: ${flag.advice}`);
    const error = valueError(token, flag);
    if (error !== undefined) throw error;
    if (flag.cancels !== undefined) cancelled.push(`--${flag.cancels}`);
    return flag.becomes(token.value ?? '');
  });
  return { words: [...words, ...args.slice(end)], cancelled };
}

/** Returns the spellings in `flags` that the command does not declare. A short form alone is named like `-t`. */
function foreignFlags(own: Flags, flags: ComposeFlags): ComposeFlags {
  const shorts = Object.values(own).map(({ short }) => short);
  return Object.fromEntries(
    Object.entries(flags).flatMap(([name, flag]): [string, ComposeFlag][] => {
      if (!Object.hasOwn(own, name)) return [[name, flag]];
      const { short } = flag;
      return short === undefined || shorts.includes(short) ? [] : [[`-${short}`, flag]];
    }),
  );
}

/** Returns the arguments for one flag. An unknown flag keeps its spelling for the error message. */
function spelled({ name, rawName, value, inlineValue }: GivenFlag, isKnown: boolean): string[] {
  const word = isKnown ? `--${name}` : rawName;
  if (value === undefined) return [word];
  return inlineValue ? [`${word}=${value}`] : [word, value];
}
