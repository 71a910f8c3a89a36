// Tests the installer with a minimal client. `npm run test:release` installs the real one.
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import {
  chownSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import test from 'ava';
import { sha256 } from '../../cli/provision/io/package-files.ts';
import { completeRelease } from '../../deploy/client/release.ts';
import { projectAddresses } from '../../deploy/repository.ts';
import { renderReadme } from '../../docs/generate/readme.ts';

const root = mkdtempSync(join(tmpdir(), 'shoal installer '));
const [published, unpublished] = [join(root, '1.0.0'), join(root, '1.1.0')];
const WGETS = ['wget', 'busybox'].flatMap((name) =>
  (process.env.PATH ?? '')
    .split(':')
    .map((directory) => join(directory, name))
    .filter(existsSync)
    .slice(0, 1),
);
const CLIENT = 'shoal-client-1.0.0.tgz';
const PATH = `${dirname(process.execPath)}:/usr/bin:/bin`;

/** The first directory of a URL selects how the server responds. */
const server = createServer(({ url = '' }, response) => {
  if (url.startsWith('/good/')) {
    response.writeHead(302, { location: `/assets/${basename(url)}` }).end();
  } else if (url.startsWith('/missing/')) response.writeHead(404).end();
  else {
    const bytes = readFileSync(join(published, basename(url)));
    response.end(url.startsWith('/truncated/') ? bytes.subarray(0, -1) : bytes);
  }
});
await once(server.listen(0, '127.0.0.1'), 'listening');
const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
const addresses = projectAddresses({ version: '1.0.0', repository: `${origin}/good` });

function write(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text, { mode: 0o755 });
}

function createRelease(directory: string, url: string): void {
  const [client, version] = [`${directory}-client`, basename(directory)];
  const manifest = { name: 'shoal-client', version, engines: { node: '>=22.14' } };
  write(join(client, 'package.json'), JSON.stringify(manifest));
  write(join(client, 'dist', version), '');
  write(
    join(client, 'deploy/shoal'),
    `#!/usr/bin/env node\nconsole.log(JSON.stringify(require('../dist/release.json')));`,
  );
  write(join(directory, `shoal_${version}_amd64.deb`), 'package');
  completeRelease(client, directory, url);
}

/** Runs a shell command in a home directory. `input` is its standard input. */
function run(home: string, command: string, input = '', path = PATH) {
  return new Promise<{ isOk: boolean; output: string }>((resolve) => {
    const options = { cwd: home, env: { HOME: home, PATH: path } };
    const child = execFile('/bin/sh', ['-c', command], options, (error, stdout, stderr) =>
      resolve({ isOk: error === null, output: stdout + stderr }),
    );
    if (input === '') child.stdin?.destroy();
    else child.stdin?.end(input);
  });
}
const newHome = () => mkdtempSync(join(root, 'home '));
const installer = () => readFileSync(join(published, 'install.sh'), 'utf8');
const installed = async (home: string, prefix = '.local') =>
  JSON.parse((await run(home, `${prefix}/bin/shoal`)).output);

test.before(() => {
  createRelease(published, addresses.release);
  createRelease(unpublished, '');
});
test.after.always(() => {
  server.close();
  rmSync(root, { recursive: true });
});

test('the installer downloads a client that knows its packages', async (t) => {
  const home = newHome();
  const { isOk, output } = await run(home, 'sh', installer());
  t.true(isOk, output);
  t.true(output.includes(`export PATH="${home}/.local/bin:$PATH"`), output);
  const amd64 = {
    name: 'shoal_1.0.0_amd64.deb',
    sha256: sha256(Buffer.from('package')),
    sizeBytes: 7,
  };
  t.deepEqual(await installed(home), {
    version: '1.0.0',
    url: `${origin}/good/releases/download/v1.0.0/`,
    packages: { amd64 },
  });
});

test('the installer can be repeated, and upgrades from a local copy', async (t) => {
  const home = newHome();
  const modules = join(home, 'opt/lib/node_modules');
  for (const release of [published, published, unpublished]) {
    const { output } = await run(
      home,
      `sh '${release}/install.sh' opt`,
      '',
      `${home}/opt/bin:${PATH}`,
    );
    t.is(output, `Installed Shoal ${basename(release)} as ${home}/opt/bin/shoal\n`);
  }
  t.is((await installed(home, 'opt')).version, '1.1.0');
  t.deepEqual(readdirSync(modules), ['shoal-client']);
  t.deepEqual(readdirSync(join(modules, 'shoal-client/dist')), ['1.1.0', 'release.json']);
});

test('a failed installation keeps the installed client', async (t) => {
  const home = newHome();
  await run(home, `sh '${unpublished}/install.sh'`);
  cpSync(published, join(home, 'copy'), { recursive: true });
  writeFileSync(join(home, 'copy', CLIENT), 'damaged');
  cpSync(join(unpublished, 'install.sh'), join(home, 'install.sh'));
  for (const [command, input, error] of [
    ['sh copy/install.sh', '', /has the checksum/],
    ['sh', installer().replace('/good/', '/truncated/'), /has the checksum/],
    ['sh', installer().replace('/good/', '/missing/'), /cannot download/],
    ['sh install.sh', '', /no download address: put shoal-client-1\.1\.0\.tgz next to/],
  ] as const) {
    const { isOk, output } = await run(home, command, input);
    t.false(isOk);
    t.regex(output, error);
  }
  t.is((await installed(home)).version, '1.1.0');
  t.deepEqual(readdirSync(join(home, '.local/lib/node_modules')), ['shoal-client']);
});

const wgetTest = WGETS.length > 0 ? test : test.skip;
wgetTest('the installer downloads with only wget, from GNU or BusyBox', async (t) => {
  for (const wget of WGETS) {
    const home = newHome();
    const bin = join(home, 'bin');
    mkdirSync(bin);
    symlinkSync(wget, join(bin, 'wget'));
    symlinkSync(process.execPath, join(bin, 'node'));
    const tools = 'uname sort sed tar gzip readlink dirname mkdir mktemp cat mv ln rm rmdir';
    await run(home, `for tool in ${tools}; do ln -s "$(command -v $tool)" bin; done`);
    const missing = await run(home, '/bin/sh', installer().replace('/good/', '/missing/'), bin);
    t.regex(missing.output, /404.*cannot download/s);
    const { isOk, output } = await run(home, '/bin/sh', installer(), bin);
    t.true(isOk, output);
  }
});

test('the installer does not let curl write to a file, which a Snap cannot do', async (t) => {
  const home = newHome();
  const curl = `#!/bin/sh\n[ -p /dev/stdout ] && cat '${join(published, CLIENT)}'`;
  write(join(home, 'bin/curl'), curl);
  const { isOk, output } = await run(home, 'sh', installer(), `${home}/bin:${PATH}`);
  t.true(isOk, output);
});

test('the modes of the installed files do not depend on the umask', async (t) => {
  for (const umask of ['000', '077']) {
    const home = newHome();
    await run(home, `umask ${umask} && sh '${published}/install.sh' opt`);
    const { output } = await run(home, 'find opt ! -type l ! -perm 755 ! -perm 644');
    t.is(output, '');
  }
});

test('the installer refuses sudo with the home directory of another user', async (t) => {
  const home = newHome();
  const isRoot = process.getuid?.() === 0;
  if (isRoot) chownSync(home, 65_534, 65_534);
  const sudo = `SUDO_USER=ada ${isRoot ? '' : 'HOME=/'} sh '${published}/install.sh'`;
  t.regex((await run(home, sudo)).output, /run the installer without sudo/);
  t.deepEqual(readdirSync(home), []);
  t.true((await run(home, `${sudo} ./opt`)).output.includes(`as ${home}/opt/bin/shoal`));
});

test('concurrent installers leave one complete client', async (t) => {
  const home = newHome();
  const results = await Promise.all([1, 2, 3].map(() => run(home, `sh '${published}/install.sh'`)));
  for (const { isOk, output } of results) t.true(isOk, output);
  const modules = join(home, '.local/lib/node_modules');
  t.deepEqual(readdirSync(modules), ['shoal-client']);
  t.deepEqual(readdirSync(join(modules, 'shoal-client')), ['deploy', 'dist', 'package.json']);
});

test('a truncated installer has no effect', async (t) => {
  const home = newHome();
  const everyPrefix =
    'for n in $(seq 0 $(($(wc -l <all) - 1))); do head -n $n all | sh; done; echo done';
  writeFileSync(join(home, 'all'), installer());
  t.regex((await run(home, everyPrefix)).output, /^done$/m);
  t.deepEqual(readdirSync(home), ['all']);
});

test('the installer reports a missing or old Node', async (t) => {
  const home = newHome();
  mkdirSync(join(home, 'bin'));
  symlinkSync('/bin/uname', join(home, 'bin/uname'));
  const missing = await run(home, '/bin/sh', installer(), join(home, 'bin'));
  t.regex(missing.output, /Node is not installed.*install Node 22\.14 or later/);
  for (const version of ['8.17.0', '20.19.2', '22.9.0']) {
    write(join(home, 'bin/node'), `#!/bin/sh\necho ${version}`);
    const { output } = await run(home, 'sh', installer(), `${home}/bin:${PATH}`);
    t.true(output.includes(`is Node ${version}: install Node 22.14 or later`), output);
  }
  t.false(existsSync(join(home, '.local')));
});

test('the installer keeps another shoal command, and reports one that hides the client', async (t) => {
  const home = newHome();
  write(join(home, 'bin/shoal'), 'other');
  t.regex((await run(home, 'sh -s "$HOME"', installer())).output, /is not Shoal's client/);
  t.is(readFileSync(join(home, 'bin/shoal'), 'utf8'), 'other');
  const { output } = await run(home, 'sh', installer(), `${home}/bin:${home}/.local/bin:${PATH}`);
  t.true(output.includes(`Your shell runs ${home}/bin/shoal instead`), output);
});

test("projectAddresses() accepts npm's forms of a web address, and nothing else", (t) => {
  const of = (repository: string | { url: string }) =>
    projectAddresses({ version: '1.0.0', repository });
  const url = 'https://git.example.com/team/shoal';
  for (const form of [url, `${url}/`, { url: `git+${url}.git` }])
    t.is(of(form).release, `${url}/releases/download/v1.0.0/`);
  t.deepEqual(of(''), { repository: '', release: '', installer: '' });
  for (const form of ['team/shoal', 'http://git.example.com/team/shoal', `${url}'`])
    t.throws(() => of(form), { message: /invalid "repository"/ });
});

test('the README installs from a clone until the project has an address', (t) => {
  t.regex(renderReadme({ ...addresses, installer: '' }), /^1\. Install .*npm run install-client/m);
  const command = `\`curl -fsSL ${origin}/good/releases/latest/download/install.sh | sh\``;
  t.true(renderReadme(addresses).includes(command));
});
