// Reads a repository with Git. Each command runs in its own container.

import {
  GitCredential,
  GitSettings,
  type GitSource,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { type GitAddress, parseGitAddress } from '../../../shared/git/address.ts';
import type { Outcome, PollResult } from '../../../shared/git/protocol.ts';
import type { ProxySettings } from '../../../shared/model/network/http-proxy.ts';
import { isOutsideError } from '../../../shared/reasons/outside.ts';
import { maskOf } from '../../../shared/text/mask.ts';
import { isFaultOfCommit, isRefusal, reasonOf } from './errors.ts';
import type { RunSandboxed, SandboxResult } from './types.ts';

export type RepositoryDeps = Readonly<{ run: RunSandboxed; proxies: ProxySettings }>;

export type Download = Readonly<{ kind: 'ready'; subject: string }> | Outcome;

/** Both paths are relative to the checkout. `parent` is the submodule that contains this one, or empty. */
type Submodule = Readonly<{ parent: string; path: string }>;

const CHECKOUT = '/checkout';
const [KEY, KNOWN_HOSTS, CREDENTIAL] = ['/run/git/key', '/run/git/hosts', '/run/git/credential'];
const SSH_OPTIONS = [
  'BatchMode=yes',
  'IdentitiesOnly=yes',
  'StrictHostKeyChecking=yes',
  'CheckHostIP=no',
  'UpdateHostKeys=no',
  // Hides login banners and warnings, which would precede the cause of a failure.
  'LogLevel=ERROR',
  'ConnectTimeout=20',
  'ServerAliveInterval=15',
  `UserKnownHostsFile=${KNOWN_HOSTS}`,
];
const MAX_SUBJECT_LENGTH = 200;
/** Makes Git write all received data to the disk at once, where the attempt measures its progress. */
const KEEP_PACKS = 'fetch.unpackLimit=1';
/** Git treats this depth as unlimited. Unlike `--unshallow`, it is also valid for a complete repository. */
const WHOLE_HISTORY = '--depth=2147483647';
const ALL_REFS = ['+refs/heads/*:refs/remotes/origin/*', '+refs/tags/*:refs/tags/*'];

export class Repository {
  readonly #deps: RepositoryDeps;
  readonly #source: GitSource;
  readonly #settings: GitSettings;
  readonly #address: GitAddress;

  constructor(deps: RepositoryDeps, source: GitSource) {
    this.#deps = deps;
    this.#source = source;
    this.#settings = source.settings ?? GitSettings.create();
    this.#address = parseGitAddress(this.#settings.url);
  }

  async poll(signal: AbortSignal): Promise<PollResult> {
    const { url, branch } = this.#settings;
    const ref = `refs/heads/${branch}`;
    const result = await this.#git(['ls-remote', '--', url, ref], signal);
    if (result.exitCode !== 0) return this.#accessFailure(result);
    // The pattern also matches longer names that end with it.
    const found = result.stdout.split('\n').find((line) => line.endsWith(`\t${ref}`));
    const [hash] = /^[0-9a-f]{40,64}(?=\t)/.exec(found ?? '') ?? [];
    if (hash !== undefined) return { kind: 'found', hash };
    const message = `${url} has no branch ${branch}. Push it, or follow another one with --branch`;
    return { kind: 'no-branch', message };
  }

  /** Checks out a commit without its submodules into an empty directory, if that commit is still the tip of the branch. */
  async download(hash: string, directory: string, signal: AbortSignal): Promise<Download> {
    const { url, branch } = this.#settings;
    const git = (...args: string[]) => this.#git(args, signal, directory);
    const shallow = ['--quiet', '--depth=1', '--no-tags', '--template=', `--branch=${branch}`];
    const clone = await git('clone', ...shallow, '--', url, '.');
    if (clone.exitCode !== 0) {
      const message = `cannot download the commit: ${this.#accessFailure(clone).message}`;
      return { kind: isFaultOfCommit(clone) ? 'failed' : 'retry', message };
    }
    const tip = await git('log', '-1', `--format=%H %<(${MAX_SUBJECT_LENGTH},trunc)%s`);
    const [, found, subject = ''] = /^([0-9a-f]{40,64}) (.*)/.exec(tip.stdout) ?? [];
    if (found === undefined)
      return { kind: 'retry', message: `cannot read the commit: ${reasonOf(tip)}` };
    return found === hash
      ? { kind: 'ready', subject: subject.trim() }
      : { kind: 'moved', hash: found };
  }

  /** Checks out a submodule of the commit in `directory`. Returns the outcome of a failure. */
  async downloadSubmodule(
    { parent, path }: Submodule,
    directory: string,
    signal: AbortSignal,
  ): Promise<Outcome | undefined> {
    const git = (at: string, ...args: string[]) =>
      this.#git(['-C', `./${at}`, '--literal-pathspecs', ...args], signal, directory);
    const own = parent === '' ? path : path.slice(parent.length + 1);
    const update = () =>
      git(parent, 'submodule', '--quiet', 'update', '--init', '--force', '--depth=1', '--', own);
    let result = await update();
    // Without version 2 of Git's protocol, as on a plain SSH server, only the tip of a branch or a tag can be requested.
    if (
      isOutsideError('git-missing-commit', result.stderr) &&
      !isOutsideError('git-outage', result.stderr)
    ) {
      const options = ['--quiet', '--no-recurse-submodules', WHOLE_HISTORY];
      result = await git(path, 'fetch', ...options, 'origin', ...ALL_REFS);
      if (result.exitCode === 0) result = await update();
    }
    return result.exitCode === 0 ? undefined : this.#submoduleFailure(path, result);
  }

  #accessFailure(result: SandboxResult): Exclude<PollResult, { kind: 'found' }> {
    const { host, protocol } = this.#address;
    const follow = `shoal git follow --stack ${this.#source.id}`;
    if (isOutsideError('ssh-host-key', result.stderr)) {
      const message = `the host key of ${host} has changed. If you expect that, confirm the new key with "${follow}"`;
      return { kind: 'host-key', message };
    }
    if (!isRefusal(result)) return { kind: 'unreachable', message: reasonOf(result) };
    const remedy =
      protocol === 'ssh'
        ? `give read access to the public key in "shoal git status --stack ${this.#source.id}". If the server accepts only RSA keys, follow its HTTPS URL with a token instead`
        : `pass a token with read access to "${follow} --token-file FILE". If the token belongs to a user name, also pass the URL with that name, as in https://USER@${this.#settings.url.replace(/^https:\/\/([^/]*@)?/, '')}`;
    const message = `${host} has denied the access (${reasonOf(result)}). Check the URL, and ${remedy}`;
    return { kind: 'denied', message };
  }

  #submoduleFailure(path: string, result: SandboxResult): Outcome {
    const { host, protocol } = this.#address;
    // Only the key of the repository's own server is known.
    const isOtherServer = isOutsideError('ssh-host-key', result.stderr);
    const kind = isOtherServer || isFaultOfCommit(result) ? 'failed' : 'retry';
    const failure = `cannot download the submodule ${path}: ${reasonOf(result)}`;
    if (isOutsideError('git-missing-commit', result.stderr))
      return { kind, message: `${failure}. Check that you have pushed the submodule's commit` };
    if (kind === 'retry' && !isRefusal(result)) return { kind, message: failure };
    return {
      kind,
      message: `${failure}. A private submodule must be on ${host}, have a relative URL in .gitmodules, and be readable with the same ${protocol === 'ssh' ? 'key' : 'token'}. A public one can have any HTTPS URL. To skip the submodule, exclude it in .dockerignore, or set "update = none" in .gitmodules`,
    };
  }

  async #git(
    args: readonly string[],
    signal: AbortSignal,
    directory?: string,
  ): Promise<SandboxResult> {
    const { run, proxies } = this.#deps;
    const { host, port, user } = this.#address;
    const { privateKey, token } = this.#source.credential ?? GitCredential.create();
    const origin = `https://${host.includes(':') ? `[${host}]` : host}:${port}`;
    // Git asks this helper only for the repository's own server, so neither a redirect nor a submodule gets the token.
    const helper = `credential.${origin}.helper=!f() { test "$1" != get || cat ${CREDENTIAL}; }; f`;
    const { hostKey } = this.#settings;
    const result = await run(
      {
        kind: 'git',
        argv: ['git', '-c', KEEP_PACKS, ...(token === '' ? [] : ['-c', helper]), ...args],
        env: [
          'LC_ALL=C.UTF-8',
          'GIT_TERMINAL_PROMPT=0',
          // Both protocols authenticate the server, so a submodule cannot reach a service on the host's loopback address.
          'GIT_ALLOW_PROTOCOL=https:ssh',
          `GIT_SSH_COMMAND=ssh -F /dev/null -i ${KEY} ${SSH_OPTIONS.map((one) => `-o ${one}`).join(' ')}`,
          `https_proxy=${proxies.https}`,
          `no_proxy=${proxies.except}`,
        ],
        workingDirectory: directory === undefined ? '/' : CHECKOUT,
        mounts:
          directory === undefined ? {} : { [CHECKOUT]: { source: directory, isWritable: true } },
        files: {
          [KEY]: privateKey,
          [KNOWN_HOSTS]: hostKey && `${port === 22 ? host : `[${host}]:${port}`} ${hostKey}\n`,
          [CREDENTIAL]: `username=${decodeURIComponent(user) || defaultUser(host)}\npassword=${token}\n`,
        },
      },
      signal,
    );
    // A server can repeat the token in its message, which viewers can read.
    return { ...result, stderr: maskOf([token])(result.stderr) };
  }
}

/** Returns the user for a token whose URL names none. Bitbucket requires this one for its access tokens, and most servers ignore the user. */
function defaultUser(host: string): string {
  return host.toLowerCase() === 'bitbucket.org' ? 'x-token-auth' : 'git';
}
