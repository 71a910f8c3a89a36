import { ShoalError } from '../errors.ts';

export type GitAddress = Readonly<{
  protocol: 'ssh' | 'https';
  /** Empty for the default. */
  user: string;
  host: string;
  port: number;
}>;

const MAX_URL_LENGTH = 500;
const USER = String.raw`(?:(\w(?:[\w.+-]|%40)*)@)?`;
const HOST = String.raw`([a-zA-Z0-9][a-zA-Z0-9.-]*|\[[0-9a-fA-F:]+\])`;
const PATH = String.raw`[\w~/.][\w~/.+%@=,-]*`;
/** The tokens of GitHub, GitLab and Gitea. Their servers accept one in place of the user, but viewers can read the URL. */
const TOKEN_AS_USER =
  /^https:\/\/(gh[pousr]_\w{30,}|github_pat_\w+|gl[a-z]{2,4}-[\w.-]{20,}|[0-9a-f]{40})@/;
const WITH_SCHEME = new RegExp(`^(ssh|https)://${USER}${HOST}(?::(\\d{1,5}))?/${PATH}$`);
const LIKE_SCP = new RegExp(`^${USER}${HOST}:(?!//)${PATH}$`);

/** Parses the URL of a repository. Throws ShoalError `invalid-argument`, which never repeats a password. */
export function parseGitAddress(url: string): GitAddress {
  if (/^\w+:\/\/[^/]*:[^/]*@/.test(url))
    throw invalid('it must not contain a password. Pass a token with --token-file');
  if (TOKEN_AS_USER.test(url))
    throw invalid('it must not contain a token. Pass the token with --token-file');
  if (/^https:\/\/[^/]*@[^/]*@/.test(url))
    throw invalid('write the @ in the user name as %40, as in https://ann%40example.com@HOST/PATH');
  if (url.length > MAX_URL_LENGTH) throw invalid(`it is longer than ${MAX_URL_LENGTH} characters`);
  const [, scheme, user = '', host, port] = WITH_SCHEME.exec(url) ?? [];
  if (host !== undefined) {
    const protocol = scheme === 'ssh' ? 'ssh' : 'https';
    const number = Number(port ?? (protocol === 'ssh' ? 22 : 443));
    if (number < 1 || number > 65_535) throw invalid('the port must be between 1 and 65535');
    return { protocol, user, host: withoutBrackets(host), port: number };
  }
  const [, scpUser = '', scpHost] = LIKE_SCP.exec(url) ?? [];
  if (scpHost !== undefined)
    return { protocol: 'ssh', user: scpUser, host: withoutBrackets(scpHost), port: 22 };
  throw invalid(
    'expected git@HOST:PATH, ssh://USER@HOST:PORT/PATH or https://HOST/PATH. Other protocols do not authenticate the server',
  );
}

/** Returns the last part of a URL or a path without `.git`, as a name for a stack. */
export function repositoryName(location: string): string {
  const last = location.split(/[/:]/).findLast((part) => part !== '' && part !== '.git') ?? '';
  return last
    .replace(/\.git$/, '')
    .toLowerCase()
    .replace(/[^a-z0-9_-]+/g, '-')
    .replace(/^[_-]+/, '');
}

const withoutBrackets = (host: string) => host.replace(/^\[|\]$/g, '');

const invalid = (reason: string) =>
  new ShoalError('invalid-argument', `invalid repository URL: ${reason}`);
