import { followedBranch } from '../../../shared/project/steps/release.ts';
import type { Command, Entry } from '../../command-line/command.ts';
import { namedCommands } from '../../command-line/lookup.ts';
import { DEFAULT_CONTEXT, readContext } from '../../engine/io/contexts.ts';
import { type ConnectionFlags, destinationOf } from '../../engine/io/destination.ts';
import { engineFor } from '../../follow/io/engine-for.ts';
import { completeHintsWith } from '../../output/io/output.ts';
import { requireEnvironment, UnknownEnvironmentError } from '../environment.ts';
import { withSelection } from '../hints.ts';
import type { ProjectFlags } from '../project-flags.ts';
import { acceptEnvironment } from './locate.ts';
import { projectNames } from './selected-project.ts';

type Selection = ProjectFlags & ConnectionFlags;

/** Prepares the process for a command with `--environment`, and returns its flags with the environment's context. */
export async function enterEnvironment<F extends object>(
  command: Command,
  given: F & Selection,
  entries: readonly Entry[],
): Promise<F> {
  const { environment = '', ...plain }: ProjectFlags = given;
  const isOutside = command.addsEnvironment && (await projectNames(plain)) === undefined;
  if (isOutside) {
    requireEnvironment(environment, [environment]);
    acceptEnvironment(environment);
  }
  const flags = isOutside
    ? given
    : await withEnvironmentContext(given).catch((error: unknown) =>
        withoutFile(command, given, error),
      );
  const options = {
    given,
    context: flags.context,
    commands: namedCommands(entries),
    isClusterWide: command.name === 'status',
  };
  completeHintsWith((message) => withSelection(message, options));
  return flags;
}

/** Accepts an environment that no file names, if it follows a Git branch or the command adds it. Otherwise rethrows `error`. */
async function withoutFile<F extends Selection>(
  command: Command,
  flags: F,
  error: unknown,
): Promise<F> {
  const { environment } = flags;
  if (!(error instanceof UnknownEnvironmentError) || environment === undefined) throw error;
  acceptEnvironment(environment);
  if (command.addsEnvironment && !error.isSimilar) return flags;
  const stack = flags.stack ?? (await projectNames(flags))?.name ?? '';
  const engine = engineFor({}, () => destinationOf(flags));
  // A typo is more likely than an environment on a cluster that cannot be reached.
  const source = await followedBranch(engine, stack).catch(() => undefined);
  if (source?.Settings.Environment !== environment) throw error;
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
