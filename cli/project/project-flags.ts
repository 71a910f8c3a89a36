import type { Flags, Values } from '../command-line/command.ts';

/** Flags that select the stack of a command that otherwise uses the project in the working directory. */
export const PROJECT_FLAGS = {
  stack: {
    value: 'STACK',
    about: 'Stack to use (default: that of the Compose file in the current directory)',
  },
  'compose-file': {
    short: 'c',
    value: 'FILE',
    many: true,
    about: 'Use the stack of this Compose file',
  },
} as const satisfies Flags;

export type ProjectFlags = Values<typeof PROJECT_FLAGS>;

/** Reports whether the command line selects a stack. Such a command never uses a service of another stack. */
export function selectsStack(flags: ProjectFlags): boolean {
  return flags.stack !== undefined || flags['compose-file'] !== undefined;
}
