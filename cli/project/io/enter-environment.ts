import type { Command, Entry } from '../../command-line/command.ts';
import { namedCommands } from '../../command-line/lookup.ts';
import { DEFAULT_CONTEXT, readContext } from '../../engine/io/contexts.ts';
import type { ConnectionFlags } from '../../engine/io/destination.ts';
import { completeHintsWith } from '../../output/io/output.ts';
import { withSelection } from '../hints.ts';
import type { ProjectFlags } from '../project-flags.ts';
import { projectNames } from './selected-project.ts';

type Selection = ProjectFlags & ConnectionFlags;

/** Prepares the process for a command with `--environment`, and returns its flags with the environment's context. */
export async function enterEnvironment<F extends object>(
  command: Command,
  given: F & Selection,
  entries: readonly Entry[],
): Promise<F> {
  const flags = await withEnvironmentContext(given);
  const options = {
    given,
    context: flags.context,
    commands: namedCommands(entries),
    isClusterWide: command.name === 'status',
  };
  completeHintsWith((message) => withSelection(message, options));
  return flags;
}

/** Adds the context of the selected environment, unless the flags name a daemon. Throws for an unknown environment. */
export async function withEnvironmentContext<F extends Selection>(flags: F): Promise<F> {
  if (flags.environment === undefined) return flags;
  const { name, context } = (await projectNames(flags))?.environment ?? {};
  if (context === undefined || (flags.host ?? flags.context) !== undefined) return flags;
  if (context !== DEFAULT_CONTEXT && readContext(context) === undefined) {
    throw new Error(
      `environment ${name} uses the context "${context}", which does not exist: run "shoal context create ${context} ADDRESS", or pass --context or --host`,
    );
  }
  return { ...flags, context };
}
