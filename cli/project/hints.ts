// Completes the commands that messages suggest, so that they act on the same environment as the running command.

import { quote } from '../../shared/maintenance/shell.ts';
import { lookUp, type NamedCommand } from '../command-line/lookup.ts';
import { PROJECT_FLAGS, type ProjectFlags } from './project-flags.ts';

type Selection = ProjectFlags & Readonly<{ host?: string; context?: string | undefined }>;

export type HintOptions = Readonly<{
  /** The flags as the user gave them. */
  given: Selection;
  /** The context that the command uses, which can be that of the environment. */
  context: string | undefined;
  commands: readonly NamedCommand[];
  /** Set for a command whose messages can be about the objects of any stack. */
  isClusterWide: boolean;
}>;

/**
 * Adds the selecting flags to each `"shoal ..."` in a message. Without them, a suggested command would act on the default
 * stack, or on another cluster. Most messages come from code that has no access to the flags, including the managers.
 */
export function withSelection(message: string, options: HintOptions): string {
  const { given, context, commands, isClusterWide } = options;
  return message.replace(/(?<="shoal )[a-z][^"\n]*(?=")/g, (line) => {
    const words = line.split(' ');
    const { path, command, length } = lookUp(words, commands);
    if (command === undefined || path.startsWith('context ')) return line;
    const rest = words.slice(length);
    const namesObject = rest.some((word) => !word.startsWith('-'));
    const usesProject = command.flags?.environment !== undefined && !(isClusterWide && namesObject);
    const { host } = given;
    const flags: Selection = usesProject ? given : host === undefined ? { context } : { host };
    const hasStack = command.takes?.includes('STACK') === true && rest.includes(given.stack ?? '');
    const added = [...Object.keys(PROJECT_FLAGS), 'host', 'context']
      .filter((name) => !rest.includes(`--${name}`) && !(name === 'stack' && hasStack))
      .flatMap((name) =>
        [flags[name as keyof Selection] ?? []].flat().map((value) => `--${name} ${word(value)}`),
      );
    // The flags precede the arguments, which `exec` and `run` pass on.
    return [...words.slice(0, length), ...added, ...rest].join(' ');
  });
}

function word(value: string): string {
  return /^[\w@%+=:,./-]+$/.test(value) ? value : quote(value);
}
