// Tests the packages of `npm run release` as users install them. The tarball is installed into an empty directory whose
// name contains a space, and then runs a host and a service. The test uses the system PATH, so that nothing in this
// checkout can help.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, readdir, readlink, rm, symlink, writeFile } from 'node:fs/promises';
import { machine, tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import { COMMANDS } from '../../cli/commands/all.ts';
import { trackCluster } from '../support/run-clusters.ts';
import { IMAGE, PAGE, until } from './support/cluster.ts';
import { COMMAND_RUNS, INPUT_FILES } from './support/package-commands.ts';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));
const NAME = 'e2e-pkg';
/** A plain shell environment, without the project variables that npm passes to its scripts. */
const ENV = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^npm_/i.test(name))),
  PATH: '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
};

/** Keeps the daemon from asking a registry about the test's images. */
const OFFLINE = { HTTPS_PROXY: 'http://127.0.0.1:9' };

let folder = '';
let prefix = '';
/** Directory with the release artifacts, and their file names. */
let release = '';
let artifacts: string[] = [];
/** Directory with the files of the Debian package. */
let unpacked = '';
let socket = '';
const run = async (file: string, args: readonly string[], env: NodeJS.ProcessEnv = {}) => {
  // After SIGTERM, npm waits for its current step.
  const bounds = { maxBuffer: 1 << 24, timeout: 500_000, killSignal: 'SIGKILL' } as const;
  const options = { cwd: ROOT, env: { ...ENV, ...env }, ...bounds };
  return (await promisify(execFile)(file, args, options)).stdout;
};
/** On a saturated machine, a pool of several threads can miss a wake-up, and npm then hangs. */
const npm = (args: readonly string[], env?: NodeJS.ProcessEnv) =>
  run('npm', args, { UV_THREADPOOL_SIZE: '1', ...env });
const shoal = (args: readonly string[], env?: NodeJS.ProcessEnv) =>
  run(join(prefix, 'bin/shoal'), args, env);

test.before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'shoal package '));
  prefix = join(folder, 'prefix');
  release = join(folder, 'release');
  const fast = { SHOAL_DEB_COMPRESSION: 'none' };
  const arch = (await run('dpkg', ['--print-architecture'])).trim();
  await npm(['run', 'release', '--', '--snapshot', '--arch', arch, release], fast);
  artifacts = (await readdir(release)).sort();
  const [, , tarball = ''] = artifacts;
  const quiet = ['--no-audit', '--no-fund', '--fetch-retries=5', '--prefer-offline'];
  await npm(['install', '--global', '--prefix', prefix, ...quiet, join(release, tarball)]);
});
test.after.always(async () => {
  await trackCluster(NAME, 'down', () =>
    run(join(ROOT, 'deploy/local-cluster'), ['down', '--name', NAME]),
  );
  await rm(folder, { recursive: true, force: true });
});

test.serial('a release has the packages and their checksums', async (t) => {
  t.regex(
    artifacts.join(' '),
    /^SHA256SUMS install\.sh shoal-([0-9.]+)\.tgz shoal-client-\1\.tgz shoal_\1_\w+\.deb$/,
  );
  const verified = await run('env', ['-C', release, 'LC_ALL=C', 'sha256sum', '-c', 'SHA256SUMS']);
  t.deepEqual(
    verified.trim().split('\n').sort(),
    artifacts.slice(1).map((name) => `${name}: OK`),
  );
});

test.serial('the native code compiles from the tarball, as on another architecture', async (t) => {
  const [installed, built] = [join(prefix, 'lib/node_modules/shoal'), join(folder, 'native')];
  // Optimization would only make the test slower.
  await run('sh', [join(installed, 'native/build.sh'), built], { SHOAL_CFLAGS: '-O0' });
  t.deepEqual(await readdir(built), await readdir(join(installed, 'dist', machine())));
  t.regex(await run(join(built, 'shoal-files'), ['usage', built]), /^ *[1-9]\d*$/m);
  const load = 'const m = { exports: {} }; process.dlopen(m, process.argv[1]); m.exports';
  t.regex(
    await run(process.execPath, ['-p', load, join(built, 'shoal-native.node')]),
    /openSockets/,
  );
});

test.serial(
  'an installed package runs a host with a service, and does not write to its own directory',
  async (t) => {
    t.regex(await shoal(['--version']), /^shoal \d/);
    t.regex(await run(join(prefix, 'bin/shoald'), ['--version']), /^shoald \d/);
    const installed = join(folder, 'installed');
    await writeFile(installed, '');

    const up = await trackCluster(NAME, 'up', () =>
      shoal(['local', 'up', '--hosts', '1', '--managers', '1', '--name', NAME], OFFLINE),
    );
    const [, address, endpoint = ''] = up.trim().split(' ');
    socket = endpoint;
    const here = { DOCKER_HOST: socket };
    const image = join(folder, 'web.tar');
    await run('sh', [join(ROOT, 'deploy/images/build.sh'), image, IMAGE]);
    await shoal(['image', 'load', image], here);
    await shoal(['service', 'create', '--name', 'web', '--publish', '8080:80', IMAGE], here);
    const page = await until('the service to answer', async () => {
      const answer = await fetch(`http://${address}:8080${PAGE}`);
      return answer.ok ? answer.text() : undefined;
    });
    t.regex(page, /^Hello from/);
    const talk = ['--name', 'talk', IMAGE, '--', 'sh', '-c', 'echo from the package; sleep 1000'];
    await shoal(['service', 'create', ...talk], here);
    const logs = await until('the output of a container', async () => {
      const text = await shoal(['service', 'logs', 'talk'], here);
      return text === '' ? undefined : text;
    });
    t.regex(logs, /from the package/);

    const pids = await shoal(['local', 'pids', '--host', 'h1', '--name', NAME]);
    t.regex(pids, /^shoald \d+$/m);
    t.regex(pids, /^shoal-manager \d+$/m);
    t.is(await run('find', [prefix, '-newer', installed]), '');
  },
);

test.serial('the client installs offline, and needs only Node', async (t) => {
  const [, , , name = ''] = artifacts;
  const client = join(folder, 'client');
  await npm(['install', '--global', '--offline', '--prefix', client, join(release, name)]);
  const bin = join(client, 'bin');
  await symlink(process.execPath, join(bin, 'node'));
  const env = { PATH: bin, DOCKER_HOST: socket };
  t.regex(await run('shoal', ['service', 'ls'], env), /talk/);
  await t.throwsAsync(run('shoal', ['node', 'setup'], env), {
    message: /runs only on a Linux host/,
  });
  const source = join(client, 'lib/node_modules/shoal-client/dist/server-source.tgz');
  t.regex(await run('tar', ['-tzf', source]), /^deploy\/debian\/build-on-server\.sh$/m);
});

test.serial(
  'the Debian package contains working binaries, man pages, completions and its own settings',
  async (t) => {
    unpacked = join(folder, 'unpacked');
    const [, , , , name = ''] = artifacts;
    t.regex(name, /^shoal_[0-9.]+_(amd64|arm64)\.deb$/);
    const deb = join(release, name);
    await run('dpkg-deb', ['--extract', deb, unpacked]);
    for (const program of ['shoal', 'shoald']) {
      t.regex(await run(join(unpacked, 'usr/bin', program), ['--version']), /^shoald? \d/);
    }
    t.regex(await run('dpkg-deb', ['--field', deb, 'Depends']), /crun, iproute2, nftables/);
    const files = await run('find', [unpacked, '-type', 'f', '-printf', '/%P\\n']);
    for (const path of [
      '/etc/shoal/shoald.yaml',
      '/etc/needrestart/conf.d/shoal.conf',
      '/lib/systemd/system/shoald.service',
      '/usr/share/doc/shoal/changelog.gz',
      '/usr/lib/shoal/CHANGELOG.md',
      '/usr/share/man/man8/shoald.8.gz',
      '/usr/share/zsh/vendor-completions/_shoal',
      '/usr/share/fish/vendor_completions.d/shoal.fish',
      '/usr/lib/shoal/dist/web/index.html',
      '/usr/lib/shoal/dist/web/main.js',
      '/usr/lib/shoal/node_modules/preact/dist/preact.mjs',
      '/usr/lib/shoal/node_modules/uplot/dist/uPlot.esm.js',
    ]) {
      t.true(files.split('\n').includes(path), path);
    }
    t.is(
      await readlink(join(unpacked, 'usr/lib/shoal/dist', machine(), 'shoal-logger')),
      'shoal-native',
    );
    const completions = join(unpacked, 'usr/share/bash-completion/completions/shoal');
    const script = `PATH=$2:$PATH; . "$1"; COMP_LINE='shoal service au'; COMP_POINT=16; _shoal; echo "\${COMPREPLY[@]}"`;
    const bin = join(unpacked, 'usr/bin');
    t.is((await run('bash', ['-c', script, 'bash', completions, bin])).trim(), 'autoscale');
    t.regex(
      await run('cat', [join(unpacked, 'usr/share/doc/shoal/copyright')]),
      /==== @grpc\/grpc-js ====/,
    );
  },
);

test.serial('every dependency loads from the Debian package', async (t) => {
  const lib = join(unpacked, 'usr/lib/shoal');
  // The dashboard's packages need a browser, and @noble and @exodus have no root module. They are only resolved.
  const script = `
    import manifest from './package.json' with { type: 'json' };
    for (const name of Object.keys(manifest.dependencies).filter((each) => each !== 'node').sort()) {
      if (!/^(@xterm|uplot|@noble|@exodus)/.test(name)) await import(name);
      console.log(import.meta.resolve(name));
    }`;
  const node = join(lib, 'node_modules/node/bin/node');
  const options = { cwd: lib, env: ENV };
  const { stdout } = await promisify(execFile)(
    node,
    ['--input-type=module', '-e', script],
    options,
  );
  for (const url of stdout.trim().split('\n')) t.true(fileURLToPath(url).startsWith(lib), url);
});

test.serial('every command runs from the Debian package, against its daemon', async (t) => {
  const names = COMMANDS.flatMap((entry) =>
    'commands' in entry ? entry.commands.map(({ name }) => `${entry.name} ${name}`) : [entry.name],
  );
  const isCovered = (name: string) =>
    COMMAND_RUNS.some(([line]) => `${line} `.startsWith(`${name} `));
  t.deepEqual(
    names.filter((name) => !isCovered(name)),
    [],
    'add the new commands to support/package-commands.ts',
  );

  const cwd = join(folder, 'work');
  await mkdir(cwd);
  for (const [name, text] of Object.entries(INPUT_FILES)) await writeFile(join(cwd, name), text);
  const program = join(unpacked, 'usr/bin/shoal');
  const lib = join(unpacked, 'usr/lib/shoal');
  await run(program, ['local', 'restart', '--host', 'h1', '--name', NAME, '--root', lib], OFFLINE);
  const env = { ...ENV, DOCKER_HOST: socket, DOCKER_CONFIG: join(folder, 'docker') };
  await until('the manager to answer', () => run(program, ['node', 'ls'], env));

  const failures: string[] = [];
  for (const [line, expected, outcome = 'succeeds'] of COMMAND_RUNS) {
    const args = line.replace('$CLUSTER', NAME).split(' ');
    const withPaths = args.map((word) => word.replace('$PWD', cwd));
    const child = spawn(program, withPaths, { cwd, env, stdio: 'pipe', timeout: 120_000 });
    child.stdin.end();
    let output = '';
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (chunk: Buffer) => {
        output += chunk;
        if (outcome === 'keeps running' && expected.test(output)) child.kill();
      });
    }
    const [code] = await once(child, 'close');
    const wrongCode =
      (outcome === 'succeeds' && code !== 0) || (outcome === 'is rejected' && code !== 1);
    if (wrongCode || !expected.test(output)) failures.push(`${line}: exit code ${code}: ${output}`);
  }
  t.deepEqual(failures, []);
});
