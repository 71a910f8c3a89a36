import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ShoalError } from '../../../../shared/errors.ts';
import { runProgram } from '../../../../shared/io/run-program.ts';
import type { ProxySettings } from '../../../../shared/model/network/http-proxy.ts';
import { isOutsideError } from '../../../../shared/reasons/outside.ts';
import type { ClientSecrets } from '../../types.ts';
import { type GitAccess, gitAccess } from '../git-access.ts';
import type { GitSource } from '../git-url.ts';

const MAX_TEXT_BYTES = 4_000;
/** Allows for fetching a large repository over a slow link. */
const TIMEOUT_MS = 6 * 3_600_000;

/** Disables hooks, helpers and prompts that the repository or the host's Git configuration could trigger. */
const SETTINGS = [
  ...['-c', 'core.hooksPath=/dev/null'],
  ...['-c', 'core.fsmonitor=false'],
  ...['-c', 'credential.helper='],
  ...['-c', 'advice.detachedHead=false'],
];

export type GitOptions = Readonly<{
  proxies: ProxySettings;
  /** Keeps the `.git` directory. */
  keepGitDir?: boolean;
  client?: ClientSecrets | undefined;
  signal: AbortSignal;
}>;

/** Checks out one revision of a repository and its submodules into an empty directory. Returns the commit hash. */
export async function fetchRepository(
  { url, ref }: GitSource,
  directory: string,
  options: GitOptions,
): Promise<string> {
  const access = options.client ? await gitAccess(url, options.client, options.signal) : {};
  const git = (...args: string[]) => run(args, { url, folder: directory, ...access }, options);
  await git('init', '--quiet', '--template=');
  const wanted = ref === '' ? 'HEAD' : ref;
  await git('checkout', '--quiet', await fetchCommit(git, wanted));
  await git('submodule', '--quiet', 'update', '--init', '--recursive', '--depth=1');
  const commit = (await git('rev-parse', 'HEAD')).trim();
  if (options.keepGitDir !== true) {
    await rm(join(directory, '.git'), { recursive: true, force: true });
  }
  return commit;
}

/** Fetches as little history as the server allows. Returns the ref to check out. */
async function fetchCommit(
  git: (...args: string[]) => Promise<string>,
  wanted: string,
): Promise<string> {
  const fetch = (...args: string[]) => git('fetch', '--quiet', '--no-tags', ...args);
  try {
    await fetch('--depth=1', 'origin', '--', wanted).catch((error: unknown) => {
      // Git's dumb HTTP protocol does not support shallow fetches.
      if (!/shallow/.test(String(error))) throw error;
      return fetch('origin', '--', wanted);
    });
    return 'FETCH_HEAD';
  } catch (error) {
    // Few servers serve a commit that is not a branch tip, and none accept an abbreviated hash. Fetch all refs instead.
    if (!/^[0-9a-f]{4,64}$/.test(wanted)) throw error;
    await fetch('origin', '--', '+refs/heads/*:refs/remotes/origin/*', '+refs/tags/*:refs/tags/*');
    return wanted;
  }
}

async function run(
  args: readonly string[],
  { url, folder, agent, header }: GitAccess & Readonly<{ url: string; folder: string }>,
  { proxies, signal }: GitOptions,
): Promise<string> {
  const { status, stdout, stderr } = await runProgram('git', [...SETTINGS, ...args], {
    cwd: folder,
    killsGroup: true, // Git fetches through subprocesses.
    timeoutMs: TIMEOUT_MS,
    keepBytes: MAX_TEXT_BYTES,
    signal,
    env: {
      PATH: process.env.PATH,
      HOME: process.env.HOME,
      LC_ALL: 'C',
      GIT_CONFIG_NOSYSTEM: '1',
      GIT_CONFIG_GLOBAL: '/dev/null',
      GIT_CEILING_DIRECTORIES: join(folder, '..'),
      GIT_TERMINAL_PROMPT: '0',
      GIT_ASKPASS: '/bin/false',
      GIT_ALLOW_PROTOCOL: 'https:http:ssh:git',
      GIT_SSH_COMMAND: 'ssh -o BatchMode=yes',
      SSH_AUTH_SOCK: agent,
      // The URL can contain a password, so it must not appear on the command line.
      GIT_CONFIG_COUNT: header === undefined ? '1' : '3',
      GIT_CONFIG_KEY_0: 'remote.origin.url',
      GIT_CONFIG_VALUE_0: url,
      ...(header && {
        GIT_CONFIG_KEY_1: `http.${header.origin}/.extraHeader`,
        GIT_CONFIG_VALUE_1: `Authorization: ${header.value}`,
        // Disable redirects, because Git would forward the Authorization header to the redirect's target.
        GIT_CONFIG_KEY_2: `http.${header.origin}/.followRedirects`,
        GIT_CONFIG_VALUE_2: 'false',
      }),
      http_proxy: proxies.http,
      https_proxy: proxies.https,
      no_proxy: proxies.except,
    },
  }).catch((error: NodeJS.ErrnoException) => {
    throw error.code === 'ENOENT' ? gitNotInstalled() : error;
  });
  if (status !== 0) throw failure(args[0] ?? '', stderr, status);
  return stdout;
}

function failure(verb: string, stderr: string, code: number | null): ShoalError {
  const message = stderr.trim().replace(/:\/\/[^/@\s]*@/g, '://') || `git exited with code ${code}`;
  const hint = isOutsideError('ssh-host-key', message)
    ? " Add the server's key to /etc/ssh/ssh_known_hosts on the build host."
    : '';
  return new ShoalError(
    'unavailable',
    `cannot fetch the repository: git ${verb}: ${message}${hint}`,
  );
}

function gitNotInstalled(): ShoalError {
  return new ShoalError(
    'unimplemented',
    'git is not installed on this host: install the git package',
  );
}
