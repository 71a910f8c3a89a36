import { execFileSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { zstdCompressSync } from 'node:zlib';
import anyTest, { type TestFn } from 'ava';
import { FetchedContexts } from '../../../../agent/builder/context/io/fetched-contexts.ts';
import type { FetchedContext } from '../../../../agent/builder/context/types.ts';
import type { ClientSecrets } from '../../../../agent/builder/types.ts';
import { FileTool } from '../../../../agent/host/file-tool/io/file-tool.ts';
import { isShoalError, ShoalError } from '../../../../shared/errors.ts';
import { NO_PROXIES } from '../../../../shared/model/network/http-proxy.ts';
import { sanitized } from '../../../support/c-programs.ts';
import { fakeSpace } from '../../../support/disk.ts';

const test = anyTest as TestFn;
const root = mkdtempSync(join(tmpdir(), 'shoal-context-'));
const signal = AbortSignal.timeout(600_000);
const sources = join(root, 'sources');
const kept = join(root, 'kept');
/** Fake HTTP response bodies, by URL. */
const web = new Map<string, Uint8Array>();
const contexts = new FetchedContexts({
  folder: kept,
  tool: new FileTool(await sanitized('shoal-files')),
  download: async function* (url) {
    const found = web.get(url);
    if (found === undefined) throw new ShoalError('unavailable', `Get "${url}": HTTP status 404`);
    // Deliver the body in small chunks, as a network can.
    yield found.subarray(0, 3);
    yield found.subarray(3);
  },
  proxies: NO_PROXIES,
  space: fakeSpace(),
});
let server: Server;

test.before(async () => {
  mkdirSync(join(kept, 'context-of-a-crash/deep'), { recursive: true });
  mkdirSync(join(sources, 'app'), { recursive: true });
  writeFileSync(join(sources, 'Dockerfile'), 'FROM scratch\n');
  writeFileSync(join(sources, 'app/main'), 'main\n');
  symlinkSync('/Dockerfile', join(sources, 'app/absolute'));
  symlinkSync('../../../../../../../../etc/hostname', join(sources, 'app/out'));
  symlinkSync('loop', join(sources, 'loop'));
  await contexts.open();
});
test.after.always(() => {
  server?.close();
  rmSync(root, { recursive: true, force: true });
});

const tar = (...options: string[]) =>
  execFileSync('tar', ['-C', sources, ...options, '-cf', '-', '.'], { maxBuffer: 1 << 24 });
async function* parts(data: Uint8Array, size = 700): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < data.length; at += size) yield data.subarray(at, at + size);
}
const textIn = async (files: FetchedContext, path: string) => {
  const found = await files.read(path);
  return found && Buffer.from(found).toString();
};

test.serial('open() removes contexts left by a crash', (t) => {
  t.deepEqual(readdirSync(kept), []);
});

const COMPRESSED: Readonly<Record<string, () => Uint8Array>> = {
  plain: () => tar(),
  gzip: () => tar('-z'),
  bzip2: () => tar('-j'),
  xz: () => tar('-J'),
  zstd: () => zstdCompressSync(tar()),
};
for (const [kind, make] of Object.entries(COMPRESSED)) {
  test.serial(`archive() unpacks a tar: ${kind}`, async (t) => {
    const files = await contexts.archive(parts(make()), signal);
    const folder = await files.directory(['.'], signal);
    t.is(readFileSync(join(folder, 'app/main'), 'utf8'), 'main\n');
    t.is(await textIn(files, 'app/../Dockerfile'), 'FROM scratch\n');
    t.is(await textIn(files, 'app/absolute'), 'FROM scratch\n', 'the context is its root');
    t.is(await textIn(files, 'app/out'), undefined, 'a link does not lead out');
    t.is(await textIn(files, '../../../../../etc/hostname'), undefined);
    t.is(await textIn(files, 'loop'), undefined);
    await t.throwsAsync(files.read('app'), { message: 'app is not a file' });
    await files.close();
    t.deepEqual(readdirSync(kept), []);
  });
}

test.serial(
  'archive() leaves no files after a corrupt, aborted or malicious archive',
  async (t) => {
    const whole = tar();
    const cut = contexts.archive(parts(whole.subarray(0, 1300)), signal);
    t.true(isShoalError(await t.throwsAsync(cut), 'invalid-argument'));

    const outside = execFileSync('tar', [
      '-C',
      sources,
      '-cPf',
      '-',
      '--transform=s,^,../../,',
      'Dockerfile',
    ]);
    t.regex((await t.throwsAsync(contexts.archive(parts(outside), signal))).message, /outside/);
    t.false(existsSync(join(root, 'Dockerfile')));

    const gone = new AbortController();
    const endless = (async function* () {
      yield whole.subarray(0, 2048);
      gone.abort(new Error('the client went away'));
      await new Promise(() => undefined);
    })();
    await t.throwsAsync(contexts.archive(endless, gone.signal), {
      message: 'the client went away',
    });
    t.deepEqual(readdirSync(kept), []);
  },
);

test.serial('remote() distinguishes a Dockerfile from an archive by its content', async (t) => {
  web.set('http://files.example/x', Buffer.from('FROM busybox\nRUN true\n'));
  web.set('http://files.example/y', tar('-z'));
  web.set('http://files.example/z', tar());
  const text = await contexts.remote('http://files.example/x', signal);
  t.is(
    text.kind === 'dockerfile' && Buffer.from(text.content).toString(),
    'FROM busybox\nRUN true\n',
  );
  for (const name of ['y', 'z']) {
    const made = await contexts.remote(`http://files.example/${name}`, signal);
    if (made.kind !== 'files') return t.fail(name);
    t.is(await textIn(made.files, 'Dockerfile'), 'FROM scratch\n');
    await made.files.close();
  }
  await t.throwsAsync(contexts.remote('http://files.example/none', signal), { message: /404/ });
  await t.throwsAsync(contexts.remote('/etc', signal), { message: /neither a git repository/ });
});

test.serial('remote() fetches a branch, tag, commit or subdirectory of a repository', async (t) => {
  const repository = join(root, 'repository.git');
  const git = (...args: string[]) =>
    execFileSync(
      'git',
      ['-C', sources, '-c', 'user.name=x', '-c', 'user.email=x@x.example', ...args],
      {
        encoding: 'utf8',
      },
    ).trim();
  git('init', '-q', '-b', 'main');
  git('add', '.');
  git('commit', '-qm', 'one');
  git('tag', 'v1');
  const first = git('rev-parse', 'HEAD');
  writeFileSync(join(sources, 'app/main'), 'second\n');
  git('commit', '-qam', 'two');
  const second = git('rev-parse', 'HEAD');
  execFileSync('git', ['clone', '-q', '--bare', sources, repository]);
  execFileSync('git', ['-C', repository, 'update-server-info']);
  // Serve the repository as static files (Git's dumb protocol), which is all that old servers offer.
  server = createServer((request, response) => {
    const path = join(root, decodeURIComponent(new URL(request.url ?? '/', 'http://x').pathname));
    if (existsSync(path)) response.end(readFileSync(path));
    else response.writeHead(404).end();
  }).listen(0, '127.0.0.1');
  await new Promise((done) => server.once('listening', done));
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/repository.git`;

  const wanted: [string, string, string, string][] = [
    ['', 'app/main', 'second\n', second],
    ['#v1', 'app/main', 'main\n', first],
    [`#${first}`, 'app/main', 'main\n', first],
    ['#main:app', 'main', 'second\n', second],
  ];
  for (const [fragment, path, text, commit] of wanted) {
    const made = await contexts.remote(url + fragment, signal);
    if (made.kind !== 'files') return t.fail(fragment);
    t.is(await textIn(made.files, path), text);
    t.true(made.files.identity?.includes(commit));
    t.false(existsSync(join(await made.files.directory(['.'], signal), '.git')));
    await made.files.close();
  }
  await t.throwsAsync(contexts.remote(`${url}#none`, signal), { message: /cannot fetch/ });
  await t.throwsAsync(contexts.remote(`${url}#main:none`, signal), {
    message: /no directory "none"/,
  });
  t.deepEqual(readdirSync(kept), []);
});

const clientWith = (secrets: Readonly<Record<string, string>>): ClientSecrets => ({
  secret: async (id) => Buffer.from(secrets[id] ?? ''),
  sshSocket: async (id) => `/agent/${id}`,
  credentials: async () => undefined,
});

test.serial(
  "remote() sends the client's token to the repository and does not follow redirects with it",
  async (t) => {
    const seen: (string | undefined)[] = [];
    const moved = createServer((request, response) => {
      seen.push(request.headers.authorization);
      response.writeHead(302, { location: '/other.git/info/refs' }).end();
    }).listen(0, '127.0.0.1');
    t.teardown(() => moved.close());
    await new Promise((done) => moved.once('listening', done));
    const host = `127.0.0.1:${(moved.address() as AddressInfo).port}`;
    const fetchWith = (secrets: Readonly<Record<string, string>>) =>
      contexts.remote(`http://${host}/private.git`, signal, clientWith(secrets));
    await t.throwsAsync(fetchWith({ GIT_AUTH_TOKEN: '\uFEFFall\r\n' }), { message: /302/ });
    await t.throwsAsync(
      fetchWith({ GIT_AUTH_TOKEN: 'all', [`GIT_AUTH_HEADER.${host}`]: 'Bearer own' }),
    );
    await t.throwsAsync(fetchWith({ GIT_AUTH_TOKEN: 'two\nlines' }), {
      message: /must be a single line/,
    });
    t.deepEqual(seen, [`Basic ${btoa('x-access-token:all')}`, 'Bearer own']);
  },
);

test.serial(
  "remote() passes the client's SSH agent to ssh, and explains an unknown server",
  async (t) => {
    const { PATH } = process.env;
    const ssh = '#!/bin/sh\necho "$SSH_AUTH_SOCK: Host key verification failed." >&2; exit 255';
    writeFileSync(join(root, 'ssh'), ssh, { mode: 0o755 });
    process.env.PATH = `${root}:${PATH}`;
    t.teardown(() => {
      process.env.PATH = PATH;
    });
    await t.throwsAsync(contexts.remote('git@127.0.0.1:private.git', signal, clientWith({})), {
      message: /\/agent\/default.*ssh_known_hosts/s,
    });
  },
);
