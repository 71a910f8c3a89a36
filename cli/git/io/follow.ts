// Runs `shoal git follow`.

import { posix } from 'node:path';
import type {
  GitSettingsJson,
  GitSourceJson,
  HostKeyJson,
} from '../../../shared/docker/api/git.ts';
import { parseGitAddress } from '../../../shared/git/address.ts';
import { HOSTS_WARNING } from '../../../shared/git/text.ts';
import { switchOf, UsageError } from '../../command-line/arguments.ts';
import type { Flags, Values } from '../../command-line/command.ts';
import { parseTimeoutMs } from '../../command-line/timeout-flag.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { printLine, printNote, warn } from '../../output/io/output.ts';
import { PROJECT_FLAGS } from '../../project/project-flags.ts';
import { confirm, confirmOnTerminal, isAttended } from '../../terminal/io/confirm.ts';
import { readCredential } from '../../terminal/io/prompt.ts';
import {
  changeSource,
  gitPath,
  listSources,
  postGit,
  readSource,
  reportSource,
  watchSource,
} from './sources.ts';
import { checkContext, chooseTarget } from './target.ts';
import { offerImport } from './untracked.ts';

export const FOLLOW_FLAGS = {
  branch: { value: 'BRANCH', about: 'Branch to deploy (default: main)' },
  path: {
    value: 'PATH',
    about: 'Directory of the project in the repository (default: the root of the repository)',
  },
  stack: {
    value: 'STACK',
    about:
      'Stack to deploy (default: the stack of the project in the current directory, or else the name of the repository)',
  },
  environment: PROJECT_FLAGS.environment,
  switch: {
    about: 'Replace the branch or the repository that the stack runs, without a question',
  },
  'compose-file': {
    ...PROJECT_FLAGS['compose-file'],
    about: 'Compose file, relative to --path (default: compose.yaml)',
  },
  'env-file': {
    ...PROJECT_FLAGS['env-file'],
    about: 'Env file, relative to --path (default: .env)',
  },
  'project-directory': {
    value: 'PATH',
    about:
      'Local directory of the project, which determines the default stack. The command offers to store its env files and the files of its secrets and configs in the cluster if Git does not track them (default: the directory of --path in your clone, or else the current directory)',
  },
  profile: { value: 'NAME', many: true, about: 'Enable a Compose profile' },
  'host-key': {
    value: 'FINGERPRINT',
    about:
      'Accept the SSH server only if one of its keys has this SHA256 fingerprint, without asking',
  },
  'token-file': {
    value: 'FILE',
    about:
      'Read the token for an HTTPS URL from this file, or "-" for standard input. If the token belongs to a user name, put that name in the URL, as in https://USER@HOST/PATH',
  },
  'use-hosts': {
    about:
      'Allow host paths and other host access. Everyone who can push then has root access to the servers',
  },
  'no-use-hosts': { about: 'Revoke the access that --use-hosts allows' },
  timeout: {
    value: 'DURATION',
    about:
      'Maximum time to download a commit and build its images. The same limit applies each time that the deployment waits for services to converge (default: 15m)',
  },
  detach: { short: 'd', about: 'Do not wait for the first deployment' },
} as const satisfies Flags;

type FollowFlags = Values<typeof FOLLOW_FLAGS>;

/** If the stack already follows a branch, changes only the given settings. */
export async function followBranch(
  engine: Engine,
  flags: FollowFlags,
  url: string | undefined,
): Promise<void> {
  if (url !== undefined) parseGitAddress(url);
  const sources = await listSources(engine);
  const target = await chooseTarget(engine, withoutEmptyValues(flags), url, sources);
  const { stack, local, environment } = target;
  await checkContext(local, flags);
  const earlier = target.earlier?.Settings;
  const known = earlier ?? target.inherited;
  const base =
    url === undefined
      ? (known ?? (await readSource(engine, stack)).Settings)
      : { Branch: 'main', ...known, URL: url };
  if (earlier?.UseHosts && earlier.URL !== base.URL && switchOf(flags, 'use-hosts') === undefined)
    throw new UsageError(
      `stack ${stack} has access to the hosts, which everyone who can push to the new repository would get: add --use-hosts or --no-use-hosts`,
    );
  const wanted = withFlags(base, { ...flags, ...(environment !== undefined && { environment }) });
  const isSsh = parseGitAddress(wanted.URL).protocol === 'ssh';
  if (isSsh && flags['token-file'] !== undefined)
    throw new UsageError('--token-file requires an HTTPS URL');
  if (!isSsh && flags['host-key'] !== undefined)
    throw new UsageError('--host-key requires an SSH URL');
  if (wanted.UseHosts) warn(`--use-hosts: ${HOSTS_WARNING}`);
  const trusted =
    earlier?.HostKey ||
    sources.find(({ Settings }) => Settings.URL === wanted.URL)?.Settings.HostKey;
  const HostKey = isSsh
    ? await confirmedHostKey(engine, wanted.URL, trusted, flags['host-key'])
    : '';
  const tokenFile = flags['token-file'];
  const Token =
    tokenFile === undefined ? '' : await readCredential('token', tokenFile, '--token-file');
  const hasNewInputs =
    url !== undefined || earlier === undefined || flags['env-file'] !== undefined;
  const untracked = hasNewInputs ? await offerImport(engine, stack, local) : [];
  // A checkout lacks these files, and gets their variables from the stored values.
  const EnvFiles = (wanted.EnvFiles ?? []).filter(
    (_, index) => !untracked.includes(local['env-file']?.[index] ?? ''),
  );
  const submit = (token: string) =>
    postGit(engine, gitPath(stack), { ...wanted, EnvFiles, HostKey, Token: token });
  let source = await submit(Token);
  printLine(`Stack ${stack} follows the branch ${wanted.Branch} of ${wanted.URL}`);
  if (source.Paused !== undefined) {
    printKey(source);
    return printNote(
      `Deployment from Git stays paused, because ${source.Paused}. To continue, run "shoal git resume --stack ${stack}".\n`,
    );
  }
  if (flags.detach) return printKey(source);
  source = await watchSource(engine, source);
  const isDenied = () => source.AccessFailure?.Kind === 'denied';
  if (isDenied() && isSsh) {
    printKey(source);
    while (isDenied() && (await confirmOnTerminal('Have you added the key?'))) {
      source = await watchSource(engine, await changeSource(engine, stack, 'sync'));
      if (isDenied()) warn(source.AccessFailure?.Message ?? '');
    }
    if (isDenied()) {
      printNote(
        `Nothing is deployed until the key has access. To check it, run "shoal git sync --stack ${stack}".\n`,
      );
      return;
    }
  } else if (isDenied() && tokenFile === undefined && isAttended() && process.stdin.isTTY) {
    const token = await readCredential(
      'token with read access to the repository',
      undefined,
      '--token-file',
    );
    source = await watchSource(engine, await submit(token));
  }
  reportSource(source);
}

/** Omits the empty values, which reset a setting and select no local project. */
function withoutEmptyValues(flags: FollowFlags): FollowFlags {
  return Object.fromEntries(Object.entries(flags).filter(([, value]) => String(value) !== ''));
}

function withFlags(base: GitSettingsJson, flags: FollowFlags): GitSettingsJson {
  const portable = (path: string) =>
    posix.normalize(path.replaceAll('\\', '/')).replace(/(?<=.)\/$/, '');
  const timeoutMs =
    flags.timeout === undefined ? undefined : Math.ceil(parseTimeoutMs(flags.timeout));
  const paths = (given: readonly string[]) => given.filter(Boolean).map(portable);
  const UseHosts = switchOf(flags, 'use-hosts');
  if (timeoutMs === 0) throw new UsageError('--timeout must be more than 0');
  return {
    ...base,
    ...(flags.branch !== undefined && { Branch: flags.branch }),
    ...(flags.path !== undefined && { Path: portable(flags.path).replace(/^\.$/, '') }),
    ...(flags['compose-file'] && { ComposeFiles: paths(flags['compose-file']) }),
    ...(flags['env-file'] && { EnvFiles: paths(flags['env-file']) }),
    ...(flags.profile && { Profiles: flags.profile.filter(Boolean) }),
    ...(flags.environment !== undefined && { Environment: flags.environment }),
    ...(UseHosts !== undefined && { UseHosts }),
    ...(timeoutMs !== undefined && { TimeoutMs: timeoutMs }),
  };
}

/** Returns the key that the server presents to the cluster, once the user has confirmed it. */
async function confirmedHostKey(
  engine: Engine,
  url: string,
  stored: string | undefined,
  expected: string | undefined,
): Promise<string> {
  const { host } = parseGitAddress(url);
  const scanned = await postGit<HostKeyJson>(engine, '/git/host-key', { URL: url });
  // Some providers publish their fingerprints without the prefix.
  const known = [scanned, ...(scanned.Others ?? [])].find((one) =>
    expected === undefined
      ? one.Key === stored
      : [expected, `SHA256:${expected}`].includes(one.Fingerprint),
  );
  if (known !== undefined) return known.Key;
  const { Key, Fingerprint } = scanned;
  const text = `the ${Key.split(' ')[0]} host key of ${host} has the fingerprint ${Fingerprint}`;
  if (expected !== undefined)
    throw new Error(`${text}, which is not the one in --host-key. Nothing was changed`);
  printNote(
    `T${text.slice(1)}\n${stored ? 'It is not the key that the cluster has used until now.\n' : ''}`,
  );
  if (
    await confirm(
      'Is that the fingerprint that your Git provider publishes?',
      '--host-key FINGERPRINT',
    )
  )
    return Key;
  throw new Error('nothing was changed');
}

function printKey({ PublicKey }: GitSourceJson): void {
  if (PublicKey === undefined) return;
  printNote('Add this key to the repository as a read-only deploy key:\n');
  printLine(PublicKey);
}
