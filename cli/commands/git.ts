import type { GitSourceJson } from '../../shared/docker/api/git.ts';
import { commitName, reviewLines, shortCommit } from '../../shared/git/text.ts';
import { oneArgument, UsageError } from '../command-line/arguments.ts';
import { command, type Flags, type Group } from '../command-line/command.ts';
import type { Engine } from '../engine/io/engine.ts';
import { interruptible } from '../follow/io/interruptible.ts';
import { FOLLOW_FLAGS, followBranch } from '../git/io/follow.ts';
import {
  approveCommit,
  changeSource,
  gitPath,
  listSources,
  readCommit,
  readSource,
  reportSource,
  watchSource,
} from '../git/io/sources.ts';
import { asText, sourcesText, sourceText } from '../git/text.ts';
import { printLine, printNote, printOutput, printText } from '../output/io/output.ts';
import { findStack, requireStack } from '../project/io/project.ts';
import { PROJECT_FLAGS } from '../project/project-flags.ts';
import { PLAN_FLAGS } from '../stack/ask/review.ts';
import { CONFLICT_FLAGS, fileChoicesOf } from '../stack/load/flags.ts';
import { confirm } from '../terminal/io/confirm.ts';
import { DEPLOY_FLAGS } from './stack.ts';

const WAIT_FLAGS = {
  ...PROJECT_FLAGS,
  detach: { short: 'd', about: 'Do not wait for the deployment' },
} as const satisfies Flags;

const CONTINUES = () => 'the cluster continues: see "shoal git status"';

async function awaitResult(engine: Engine, source: GitSourceJson, detach = false): Promise<void> {
  if (!detach)
    reportSource(await interruptible(engine, () => watchSource(engine, source), CONTINUES));
}

const follow = command({
  name: 'follow',
  about:
    'Follow a Git branch, and deploy each new commit automatically. If you omit the URL, the command changes the settings for the branch that the stack already follows. For a second branch, it offers a new environment. Requires the admin role',
  takes: '[URL]',
  flags: FOLLOW_FLAGS,
  addsEnvironment: true,
  waits: true,
  examples: [
    'shoal git follow git@example.com:team/shop.git --branch main',
    'shoal git follow https://example.com/team/shop.git --token-file token.txt',
    'shoal git follow --branch staging --environment staging',
    'shoal git follow --timeout 30m',
  ],
  run: ({ engine, flags, rest }) =>
    followBranch(engine, flags, rest.length === 0 ? undefined : oneArgument(rest, 'a URL')),
});

const status = command({
  name: 'status',
  about:
    'Show the followed branch, the state of its newest commit, and the results of the commits before it. Outside a project, list all followed branches',
  flags: PROJECT_FLAGS,
  examples: ['shoal git status', 'shoal git status --stack shop --format json'],
  async run({ engine, flags }) {
    const stack = await findStack(engine, flags);
    if (stack === undefined) {
      const sources = await listSources(engine);
      return printOutput(flags, { json: sources, text: sourcesText(sources) });
    }
    const source = await readSource(engine, stack);
    printOutput(flags, { json: source, text: sourceText(source, Date.now()) });
  },
});

const logs = command({
  name: 'logs',
  about:
    'Show the end of the output of a deployment, including its builds. The default is the newest commit, and "shoal git status" lists the earlier ones. Requires the operator role',
  takes: '[COMMIT]',
  flags: {
    ...PROJECT_FLAGS,
    follow: { short: 'f', about: 'Print new output until the deployment has ended' },
  },
  waits: true,
  examples: ['shoal git logs', 'shoal git logs --follow', 'shoal git logs 3f2a9c1'],
  async run({ engine, flags, rest }) {
    const start = rest.length === 0 ? undefined : oneArgument(rest, 'a commit').toLowerCase();
    if (start !== undefined && !/^[0-9a-f]{4,64}$/.test(start))
      throw new UsageError('a commit is given by at least 4 digits of its hash');
    const stack = await requireStack(engine, flags);
    const found = start === undefined ? undefined : await readCommit(engine, stack, start);
    const source = found?.source ?? (await readSource(engine, stack));
    const commit = found?.commit ?? source.Commit;
    const lines = commit?.Log ?? [];
    printOutput(flags, { json: lines, text: asText(lines) });
    const isEarlier = commit !== source.Commit;
    // No other command shows why an earlier commit has failed.
    if (isEarlier && commit?.Message) printNote(asText([commit.Message]));
    if (flags.follow && !isEarlier) await watchSource(engine, source, printText);
    else if (lines.length === 0)
      printNote('No deployment has printed anything, or you lack the operator role.\n');
  },
});

const sync = command({
  name: 'sync',
  about:
    'Check the branch for new commits now, and wait until the newest commit is deployed. The command also retries a commit whose deployment failed, and applies stored values that you have changed with "shoal env"',
  flags: WAIT_FLAGS,
  waits: true,
  examples: ['shoal git sync'],
  async run({ engine, flags }) {
    await awaitResult(
      engine,
      await changeSource(engine, await requireStack(engine, flags), 'sync'),
      flags.detach,
    );
  },
});

const approve = command({
  name: 'approve',
  about:
    'Deploy a commit that is waiting for approval, after showing its plan. The approval applies only to this commit and to the warnings and destructive changes in this plan',
  takes: 'COMMIT',
  flags: {
    ...PLAN_FLAGS,
    yes: { short: 'y', about: 'Do not ask for confirmation' },
    'allow-downtime': DEPLOY_FLAGS['allow-downtime'],
    'allow-shared-volumes': DEPLOY_FLAGS['allow-shared-volumes'],
    ...CONFLICT_FLAGS,
    ...WAIT_FLAGS,
  },
  waits: true,
  examples: ['shoal git approve 3f2a9c1', 'shoal git approve 3f2a9c1 --keep-data'],
  async run({ engine, flags, rest }) {
    const hash = oneArgument(rest, 'a commit').toLowerCase();
    const { keep, overwrite } = fileChoicesOf(flags);
    const source = await readSource(engine, await requireStack(engine, flags));
    const { Commit } = source;
    const questions = Commit?.Hash.startsWith(hash) ? Commit.Questions : [];
    if (Commit !== undefined && questions.length > 0) {
      printNote(asText([`Commit ${commitName(Commit)}`, ...reviewLines(Commit)]));
      if (
        questions.some(({ Destructive }) => Destructive) &&
        !flags['keep-data'] &&
        !flags['allow-destructive']
      )
        throw new Error(
          'the plan has a destructive change: add --keep-data or --allow-destructive',
        );
      if (!flags.yes && !(await confirm(`Deploy commit ${shortCommit(hash)}?`, '--yes')))
        throw new Error('nothing was changed');
    }
    const approved = await approveCommit(engine, source, {
      Commit: hash,
      Questions: questions.map(({ Key }) => Key),
      KeepData: flags['keep-data'],
      AllowDestructive: flags['allow-destructive'],
      AllowDowntime: flags['allow-downtime'],
      AllowSharedVolumes: flags['allow-shared-volumes'],
      KeepFiles: keep,
      OverwriteFiles: overwrite,
    });
    await awaitResult(engine, approved, flags.detach);
  },
});

const pause = command({
  name: 'pause',
  about: 'Stop deploying new commits. A deployment that is already in progress continues',
  flags: PROJECT_FLAGS,
  examples: ['shoal git pause'],
  async run({ engine, flags }) {
    const { Stack } = await changeSource(engine, await requireStack(engine, flags), 'pause');
    printLine(`Paused the deployment of stack ${Stack} from Git`);
  },
});

const resume = command({
  name: 'resume',
  about: 'Deploy the newest commit, and follow the branch again',
  flags: WAIT_FLAGS,
  waits: true,
  examples: ['shoal git resume'],
  async run({ engine, flags }) {
    await awaitResult(
      engine,
      await changeSource(engine, await requireStack(engine, flags), 'resume'),
      flags.detach,
    );
  },
});

const unfollow = command({
  name: 'unfollow',
  about:
    'Stop following the branch, and delete the SSH key or token that the cluster used to read the repository. The stack keeps running',
  flags: PROJECT_FLAGS,
  examples: ['shoal git unfollow'],
  async run({ engine, flags }) {
    const stack = await requireStack(engine, flags);
    await engine.remove(gitPath(stack));
    printLine(`Stack ${stack} no longer follows a branch`);
  },
});

export const git: Group = {
  name: 'git',
  about: 'Deploy a stack from a Git repository',
  commands: [follow, status, logs, sync, approve, pause, resume, unfollow],
};
