// Downloads with the real Git, outside of a container. The HTTPS server is on loopback. In place of ssh, a script runs the
// server's command locally, which like a plain SSH server does not offer version 2 of Git's protocol.
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import {
  appendFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { Checkout } from '../../../../agent/api/git/io/checkout.ts';
import type { RunSandboxed } from '../../../../agent/api/git/types.ts';
import type { Clock } from '../../../../shared/clock.ts';
import { GitSource } from '../../../../shared/gen/shoal/v1/objects.ts';
import { Repository } from '../../../e2e/support/git-site.ts';
import { certificatesOf } from '../../../support/certificates.ts';
import { loginOf, serveGit } from '../../../support/git-http.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const root = mkdtempSync(join(tmpdir(), 'shoal-checkout-'));
const { signal } = new AbortController();
const { authority, leaf } = certificatesOf('127.0.0.1');
const USER = 'gitlab+deploy-token-1';
/** Handles a request in place of the server, if it returns true. */
let intercept = (_: IncomingMessage) => false;

const server = createServer(leaf, async (request, response) => {
  if (loginOf(request) !== `${USER}:the-token`)
    response.writeHead(401, { 'www-authenticate': 'Basic realm="git"' }).end();
  else if (!intercept(request)) await serveGit(root, request, response);
});

test.before(async () => {
  writeFileSync(join(root, 'ca.crt'), authority.cert);
  const ssh = '#!/bin/sh\nfor last; do :; done\nunset GIT_PROTOCOL\nexec sh -c "$last"\n';
  writeFileSync(join(root, 'ssh'), ssh, { mode: 0o755 });
  await once(server.listen(0, '127.0.0.1'), 'listening');
});
test.after.always(() => {
  server.close().closeAllConnections();
  rmSync(root, { recursive: true });
});

const run: RunSandboxed = ({ argv, env, mounts, files = {} }, signal) => {
  const own = mkdtempSync(join(root, 'job-'));
  const local = (text: string) => text.replaceAll('/run/git', own);
  for (const [path, text] of Object.entries(files)) writeFileSync(local(path), text);
  const [program = '', ...args] = argv.map(local);
  const options = {
    cwd: mounts?.['/checkout']?.source,
    env: {
      ...Object.fromEntries(env.map((line) => local(line).split(/=(.*)/s))),
      PATH: `${root}:/usr/bin:/bin`,
      GIT_CONFIG_NOSYSTEM: '1',
      GIT_SSL_CAINFO: join(root, 'ca.crt'),
    },
    signal,
  };
  return new Promise((resolve, reject) => {
    execFile(program, args, options, (error, stdout, stderr) => {
      if (signal.aborted) reject(signal.reason);
      else resolve({ exitCode: Number(error?.code ?? 0), isOutOfMemory: false, stdout, stderr });
    });
  });
};

async function repository(name: string): Promise<Repository> {
  const created = await Repository.create(root, name);
  await created.push('Start', { [`${name}.txt`]: '1' });
  return created;
}

/** Pushes a commit that pins a submodule to the current commit of `other`. */
async function link(parent: Repository, path: string, other: Repository, url = other.bare) {
  const entry = `[submodule "${path}"]\npath = ${path}\nurl = ${url.replace(root, '..')}\n`;
  appendFileSync(join(parent.clone, '.gitmodules'), entry);
  await parent.git('add', '.gitmodules');
  const hash = await other.git('rev-parse', 'HEAD');
  await parent.git('update-index', '--add', '--cacheinfo', `160000,${hash},${path}`);
  await parent.pushIndex(`Add ${path}`);
}

const sshUrl = ({ bare }: Repository) => `ssh://git@127.0.0.1${bare}`;
const httpsUrl = ({ bare }: Repository, user = `${USER}@`) =>
  `https://${user}127.0.0.1:${(server.address() as AddressInfo).port}${bare.slice(root.length)}`;

type Options = Readonly<{ clock?: Clock; run?: RunSandboxed; retries?: number }>;

async function checkoutOf(from: Repository, url: string, options: Options = {}) {
  const directory = join(mkdtempSync(join(root, 'work-')), 'checkout');
  mkdirSync(directory);
  const source = GitSource.fromPartial({
    id: 'shop',
    settings: { url, branch: 'main' },
    credential: { token: 'the-token' },
    commit: { hash: await from.git('rev-parse', 'HEAD'), retries: options.retries ?? 0 },
  });
  const proxies = { http: '', https: '', except: '' };
  return new Checkout({ run, proxies, clock: new ManualClock(), ...options }, source, directory);
}

const filesOf = ({ directory }: Checkout, path = '') => readdirSync(join(directory, path)).sort();

test.serial('a token works with the user in the URL, and the error advises one', async (t) => {
  const shop = await repository('token');
  const denied = await (await checkoutOf(shop, httpsUrl(shop, ''))).download(signal);
  t.true('message' in denied && denied.message.endsWith(httpsUrl(shop, 'USER@')));
  const checkout = await checkoutOf(shop, httpsUrl(shop));
  t.deepEqual(await checkout.download(signal), { kind: 'ready', subject: 'Start' });
  t.deepEqual(filesOf(checkout), ['token.txt']);
});

test.serial('a download is retried if the server drops the connection', async (t) => {
  const shop = await repository('dropped');
  intercept = ({ method, socket }) => method === 'POST' && Boolean(socket.destroy());
  t.teardown(() => {
    intercept = () => false;
  });
  t.like(await (await checkoutOf(shop, httpsUrl(shop))).download(signal), { kind: 'retry' });
});

for (const [retries, seconds] of [
  [0, 30],
  [5, 120],
] as const) {
  test.serial(
    `after ${retries} retries, a download ends after ${seconds} s without data`,
    async (t) => {
      const shop = await repository(`stalled-${retries}`);
      let [nowMs, file] = [0, ''];
      // Each sleep ends at once, and the download receives data during the first 200 seconds.
      const clock: Clock = {
        now: () => nowMs,
        monotonicMs: () => nowMs,
        after(delayMs, fn) {
          const timer = setImmediate(() => {
            nowMs += 10 * delayMs;
            if (nowMs <= 200_000) appendFileSync(file, 'data');
            fn();
          });
          return { cancel: () => clearImmediate(timer) };
        },
      };
      const hang: RunSandboxed = async (_, signal) => {
        await once(signal, 'abort');
        throw signal.reason;
      };
      const checkout = await checkoutOf(shop, httpsUrl(shop), { clock, run: hang, retries });
      file = join(checkout.directory, 'pack');
      await t.throwsAsync(checkout.download(signal), { message: /has stalled/ });
      t.is(nowMs, 200_000 + seconds * 1_000);
    },
  );
}

for (const [protocol, urlOf] of [
  ['ssh', sshUrl],
  ['https', httpsUrl],
] as const) {
  test.serial(
    `${protocol} downloads only the requested submodules, at older commits`,
    async (t) => {
      const [shop, theme, icons] = [
        await repository(`shop-${protocol}`),
        await repository(`theme-${protocol}`),
        await repository(`icons-${protocol}`),
      ];
      await link(theme, 'static/icons', icons);
      await link(shop, 'web/my theme', theme);
      await link(shop, 'mobile', icons, '../missing.git');
      await icons.push('Newer', { newer: '' });
      await theme.pushIndex('Newer');
      const checkout = await checkoutOf(shop, urlOf(shop));
      t.like(await checkout.download(signal), { kind: 'ready' });
      t.deepEqual(filesOf(checkout, 'web/my theme'), []);
      t.is(await checkout.addSubmodule('web/my theme', signal), undefined);
      t.deepEqual(filesOf(checkout, 'web/my theme/static/icons'), []);
      t.is(await checkout.addSubmodule('web/my theme/static/icons', signal), undefined);
      t.deepEqual(filesOf(checkout, 'web/my theme/static/icons'), [
        '.git',
        `icons-${protocol}.txt`,
      ]);
      t.false(filesOf(checkout).includes('.git'));
      const failure = await checkout.addSubmodule('mobile', signal);
      t.regex(JSON.stringify(failure), /"retry".*the submodule mobile: .*To skip the submodule/);
    },
  );
}

test.serial('a submodule is retried until its commit is pushed, or is skipped', async (t) => {
  const [shop, theme] = [await repository('early'), await repository('late')];
  await theme.git('commit', '--allow-empty', '-m', 'Not pushed');
  await link(shop, 'theme', theme);
  await link(shop, 'skipped', theme, '../missing.git\nupdate = none');
  const checkout = await checkoutOf(shop, sshUrl(shop));
  await checkout.download(signal);
  t.is(await checkout.addSubmodule('skipped', signal), undefined);
  t.deepEqual([checkout.submodules, filesOf(checkout, 'skipped')], [['skipped'], []]);
  const failure = await checkout.addSubmodule('theme', signal);
  t.regex(JSON.stringify(failure), /"retry".*Check that you have pushed/);
});
