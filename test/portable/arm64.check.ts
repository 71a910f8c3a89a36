// Runs the programs of the arm64 package under qemu-user. Containers do not start under it.
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { TestCluster } from '../e2e/support/cluster.ts';
import { ARM64_PACKAGE, RELEASE, TOOLS } from './files.ts';

const QEMU = join(TOOLS, 'qemu-user/usr/bin/qemu-aarch64-static');
const LIBRARIES = join(TOOLS, 'qemu-user/usr/aarch64-linux-gnu');

const directory = await mkdtemp(join(tmpdir(), 'shoal-arm64-'));
const lib = join(directory, 'usr/lib/shoal');
const native = join(lib, 'dist/aarch64');
const cluster = new TestCluster('arm64');

const run = async (file: string, ...args: string[]) =>
  (
    await promisify(execFile)(file, args, { env: { ...process.env, SHOAL_LIB: native } })
  ).stdout.trim();
const emulate = (...command: string[]) => run(QEMU, '-L', LIBRARIES, ...command);
const node = (...args: string[]) => emulate(join(lib, 'node_modules/node/bin/node'), ...args);

test.before(() =>
  Promise.all([run('dpkg-deb', '--extract', ARM64_PACKAGE, directory), cluster.up(1, 1)]).then(),
);
test.after.always(async () => {
  await cluster.down();
  await rm(directory, { recursive: true });
});

test.serial('SHA256SUMS covers the packages of both architectures', async (t) => {
  const verified = await run('env', '-C', RELEASE, 'LC_ALL=C', 'sha256sum', '-c', 'SHA256SUMS');
  t.regex(verified, /_amd64\.deb: OK.*_arm64\.deb: OK/s);
  t.is(await run('dpkg-deb', '--field', ARM64_PACKAGE, 'Architecture'), 'arm64');
  t.false((await readdir(join(lib, 'dist'))).includes('x86_64'));
});

test.serial('the native program and the addon run', async (t) => {
  const files = join(directory, 'files');
  await mkdir(files);
  await writeFile(join(files, 'a'), 'x'.repeat(10_000));
  t.true(Number(await emulate(join(native, 'shoal-files'), 'usage', files)) >= 10_000);
  const load =
    'const m = { exports: {} }; process.dlopen(m, process.argv[1]); [process.arch, m.exports]';
  t.regex(await node('-p', load, join(native, 'shoal-native.node')), /arm64.*openSockets/s);
});

test.serial('shoald loads, and the CLI manages a cluster', async (t) => {
  t.regex(await node(join(lib, 'dist/agent/main.js'), '--version'), /^shoald \d/);
  const host = `unix://${cluster.host(1).socket}`;
  t.regex(await node(join(lib, 'dist/cli/main.js'), '--host', host, 'node', 'ls'), /h1/);
});
