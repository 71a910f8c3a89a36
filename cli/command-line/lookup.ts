// Finds the command that the first words of a command line name.
import type { Command, Entry } from './command.ts';

/** A command with all the words of its name, such as `alert sink add`. */
export type NamedCommand = Readonly<{ path: string; command: Command }>;

type Match = Readonly<{
  /** The name of the command or group. It is empty if the first word is unknown. */
  path: string;
  /** Undefined if `path` names a group. */
  command: Command | undefined;
  /** Number of the given words that make up the name. */
  length: number;
}>;

export function namedCommands(entries: readonly Entry[]): NamedCommand[] {
  return entries.flatMap((entry) => {
    const below = (commands: readonly Command[] = []) =>
      commands.map((command) => ({ path: `${entry.name} ${command.name}`, command }));
    return 'commands' in entry
      ? below(entry.commands)
      : [{ path: entry.name, command: entry }, ...below(entry.subcommands)];
  });
}

/** Returns the commands whose names continue `path`, each with the remaining words of its name. */
export function commandsBelow(path: string, commands: readonly NamedCommand[]): NamedCommand[] {
  const prefix = path === '' ? '' : `${path} `;
  return commands
    .filter((one) => one.path.startsWith(prefix))
    .map((one) => ({ ...one, path: one.path.slice(prefix.length) }));
}

/** Returns the words that can follow `path`. */
export function nextWords(path: string, commands: readonly NamedCommand[]): string[] {
  return [...new Set(commandsBelow(path, commands).map((one) => one.path.split(' ')[0] ?? ''))];
}

/** Returns the longest command or group that `words` start with. */
export function lookUp(words: readonly string[], commands: readonly NamedCommand[]): Match {
  for (const prefix of prefixesOf(words)) {
    const path = prefix.join(' ');
    const command = commands.find((one) => one.path === path)?.command;
    if (command !== undefined || commands.some((one) => one.path.startsWith(`${path} `)))
      return { path, command, length: prefix.length };
  }
  return { path: '', command: undefined, length: 0 };
}

const MAX_NAME_WORDS = 3;

/** Returns the prefixes that can be a name, the longest first. An argument with a space is never part of a name. */
function prefixesOf(words: readonly string[]): (readonly string[])[] {
  const first = words.slice(0, MAX_NAME_WORDS);
  return first
    .map((_, index) => first.slice(0, first.length - index))
    .filter((prefix) => !prefix.some((word) => word.includes(' ')));
}
