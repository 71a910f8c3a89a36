// Tests how the output of a failed Git command is classified and reported.
import test from 'ava';
import { Repository } from '../../../../agent/api/git/repository.ts';
import type { SandboxJob } from '../../../../agent/api/git/types.ts';
import { GitSource } from '../../../../shared/gen/shoal/v1/objects.ts';

const { signal } = new AbortController();
const NOT_SERVED =
  'fatal: Could not read from remote repository.\n\nPlease make sure you have the correct access rights\nand the repository exists.\n';

function failing(stderr: string, url = 'git@git.test:shop.git', token = '') {
  const jobs: SandboxJob[] = [];
  const run = async (job: SandboxJob) => {
    jobs.push(job);
    return { exitCode: 128, isOutOfMemory: false, stdout: '', stderr };
  };
  const source = GitSource.fromPartial({
    id: 'shop',
    settings: { url, branch: 'main' },
    credential: { token },
  });
  const proxies = { http: '', https: '', except: '' };
  return { repository: new Repository({ run, proxies }, source), jobs };
}

for (const [stderr, kind, reason] of [
  [
    `remote: \nremote: ======\nremote: \nremote: ERROR: No project has this path.\nremote: \nremote: ======\n${NOT_SERVED}`,
    'denied',
    '(No project has this path)',
  ],
  [
    'warning: redirecting to https://git.test/b.git/\nfatal: remote error: \u001b[31mThe account is suspended\u001b[0m\n',
    'denied',
    '(The account is suspended)',
  ],
  [`git@git.test: Permission denied (publickey).\r\n${NOT_SERVED}`, 'denied', 'only RSA keys'],
  [`remote: Internal API unreachable\n${NOT_SERVED}`, 'unreachable', 'Internal API unreachable'],
  [`ssh: Could not resolve hostname git.test\n${NOT_SERVED}`, 'unreachable', 'Could not resolve'],
  [`Connection closed by 10.0.0.1 port 22\n${NOT_SERVED}`, 'unreachable', 'Connection closed'],
  [NOT_SERVED, 'unreachable', 'closed the connection without a message'],
  [
    "remote: Slow down.\nfatal: unable to access 'https://git.test/': The requested URL returned error: 429\n",
    'unreachable',
    'Slow down. unable to access',
  ],
  [`Host key verification failed.\n${NOT_SERVED}`, 'host-key', 'has changed'],
] as const) {
  test(`poll() reports ${kind} with "${reason}"`, async (t) => {
    const result = await failing(stderr).repository.poll(signal);
    t.is(result.kind, kind);
    t.true('message' in result && result.message.includes(reason), JSON.stringify(result));
  });
}

for (const [stderr, kind] of [
  ['error: RPC failed; curl 92 HTTP/2 stream 5 was not closed cleanly: CANCEL (err 8)', 'retry'],
  ["fatal: unable to access 'https://git.test/': Empty reply from server", 'retry'],
  ["fatal: unable to access 'https://git.test/': CONNECT tunnel failed, response 502", 'retry'],
  ['fatal: write error: No space left on device', 'retry'],
  ['fatal: an error that no version of Git has printed yet', 'retry'],
  ["error: invalid path '.GIT/config'\nfatal: unable to checkout working tree", 'failed'],
  ['error: unable to create file aaa: File name too long', 'failed'],
  ["fatal: transport 'file' not allowed", 'failed'],
  ["fatal: No url found for submodule path 'theme' in .gitmodules", 'failed'],
] as const) {
  test(`a download that ends with "${stderr}" has the outcome ${kind}`, async (t) => {
    const { repository } = failing(stderr);
    t.like(await repository.download('a', '/none', signal), { kind });
    const theme = { parent: '', path: 'theme' };
    t.like(await repository.downloadSubmodule(theme, '/none', signal), { kind });
  });
}

for (const [url, user] of [
  ['https://git.test/a.git', 'git'],
  ['https://bitbucket.org/a.git', 'x-token-auth'],
  ['https://ann%40example.com@bitbucket.org/a.git', 'ann@example.com'],
] as const) {
  test(`the token for ${url} is sent with the user ${user}, and is never reported`, async (t) => {
    const { repository, jobs } = failing('remote: t0ken-1 has expired', url, 't0ken-1');
    t.like(await repository.poll(signal), { message: '*** has expired' });
    t.is(jobs[0]?.files?.['/run/git/credential'], `username=${user}\npassword=t0ken-1\n`);
  });
}
