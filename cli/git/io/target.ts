// Selects the stack that `shoal git follow` changes.

import type { GitSettingsJson, GitSourceJson } from '../../../shared/docker/api/git.ts';
import { repositoryName } from '../../../shared/git/address.ts';
import {
  environmentOfBranch,
  isRepointed,
  projectOfStack,
} from '../../../shared/git/environments.ts';
import { UsageError } from '../../command-line/arguments.ts';
import type { ConnectionFlags } from '../../engine/io/destination.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { printNote } from '../../output/io/output.ts';
import { isEnvironmentName } from '../../project/environment.ts';
import { acceptEnvironment } from '../../project/io/locate.ts';
import { findStack, requireStack } from '../../project/io/project.ts';
import { projectNames } from '../../project/io/selected-project.ts';
import { type ProjectFlags, selectsStack } from '../../project/project-flags.ts';
import { canConfirm, confirm } from '../../terminal/io/confirm.ts';
import { localProjectFlags } from './local-project.ts';

type Flags = ProjectFlags &
  ConnectionFlags &
  Readonly<{
    path?: string | undefined;
    branch?: string | undefined;
    switch?: boolean | undefined;
  }>;

type Target = Readonly<{
  stack: string;
  environment: string | undefined;
  /** The flags that select the project in the user's clone. */
  local: ProjectFlags;
  /** The branch that the stack follows now. */
  earlier: GitSourceJson | undefined;
  /** For a new environment, the settings that it takes from another stack of its project. */
  inherited: GitSettingsJson | undefined;
}>;

/**
 * Returns the stack of the command line. If that stack runs another branch, the user chooses between a new environment and
 * a switch. `flags` has no empty values.
 */
export async function chooseTarget(
  engine: Engine,
  flags: Flags,
  url: string | undefined,
  sources: readonly GitSourceJson[],
): Promise<Target> {
  const target = await targetOf(engine, flags, url, sources);
  const { stack, earlier, local } = target;
  if (earlier === undefined || flags.switch) return target;
  const { URL, Branch } = earlier.Settings;
  const wanted = { URL: url ?? URL, Branch: flags.branch ?? Branch };
  if (!isRepointed(earlier, wanted)) return target;

  const current = `stack ${stack} runs the branch ${Branch} of ${URL}`;
  const next = `the branch ${wanted.Branch}${wanted.URL === URL ? '' : ` of ${wanted.URL}`}`;
  const isOfProject = flags.stack === undefined && (await projectNames(local)) !== undefined;
  const newEnvironment = async (): Promise<Target | undefined> => {
    const environment = environmentOfBranch(wanted.Branch);
    if (wanted.URL !== URL || !isEnvironmentName(environment)) return undefined;
    acceptEnvironment(environment);
    const named = `${projectOfStack(stack, earlier.Settings.Environment)}-${environment}`;
    const selection = { ...flags, environment, ...(!isOfProject && { stack: named }) };
    const other = await targetOf(engine, selection, url, sources);
    const isTaken = other.earlier !== undefined && isRepointed(other.earlier, wanted);
    return isTaken ? undefined : { ...other, inherited: inheritedFrom(earlier) };
  };
  const other = await newEnvironment();
  if (!canConfirm()) {
    const needsStack = !isOfProject || selectsStack(local);
    const offer =
      other &&
      `To deploy ${next} beside it, run "shoal git follow --branch ${wanted.Branch} --environment ${other.environment}${needsStack ? ` --stack ${other.stack}` : ''}".\n`;
    throw new Error(
      `${current}, so nothing was changed.\n${offer ?? ''}To make stack ${stack} run ${next} instead, add --switch.`,
    );
  }
  printNote(`S${current.slice(1)}\n`);
  if (other !== undefined) {
    const question = `Deploy ${next} beside it, as the environment ${other.environment} with the stack ${other.stack}?`;
    if (await confirm(question, '--environment')) return other;
  }
  if (await confirm(`Make stack ${stack} run ${next} instead?`, '--switch')) return target;
  throw new Error('nothing was changed');
}

async function targetOf(
  engine: Engine,
  flags: Flags,
  url: string | undefined,
  sources: readonly GitSourceJson[],
): Promise<Target> {
  // Without a URL, --path can correct the directory of the stack that is followed already.
  const given = url === undefined ? flags : localProjectFlags(flags, flags.path);
  const { environment, ...plain } = given;
  const isOutside = environment !== undefined && (await projectNames(plain)) === undefined;
  const local = isOutside ? plain : given;
  const suffix = environment === undefined ? '' : `-${environment}`;
  const stack =
    url === undefined
      ? await requireStack(engine, local)
      : ((await findStack(engine, local)) ??
        (repositoryName(flags.path ?? '') || repositoryName(url)) + suffix);
  const earlier = sources.find(({ Stack }) => Stack === stack);
  const target = { stack, environment, local, earlier, inherited: undefined };
  if (environment === undefined || earlier !== undefined) return target;
  const own = isOutside ? undefined : (await projectNames(local))?.environment;
  const project = projectOfStack(stack, environment);
  const sibling = sources.find(
    ({ Stack, Settings }) =>
      (url ?? Settings.URL) === Settings.URL &&
      (own?.otherStacks.includes(Stack) || projectOfStack(Stack, Settings.Environment) === project),
  );
  const isNamed = url !== undefined || flags.branch !== undefined;
  return { ...target, inherited: isNamed ? sibling && inheritedFrom(sibling) : undefined };
}

/** The env files have the variables of the other stack, and access to the hosts is granted for one branch. */
function inheritedFrom({ Settings }: GitSourceJson): GitSettingsJson {
  return { ...Settings, Environment: '', EnvFiles: [], UseHosts: false };
}

/** Throws if the command has connected to a cluster before it knew the environment, which can have another one. */
export async function checkContext(local: ProjectFlags, flags: Flags): Promise<void> {
  if (local.environment === undefined || (flags.host ?? flags.context) !== undefined) return;
  const { name, context } = (await projectNames(local))?.environment ?? {};
  if (context === undefined) return;
  throw new UsageError(
    `environment ${name} uses the context "${context}": pass the URL with --environment ${name} --context ${context}`,
  );
}
