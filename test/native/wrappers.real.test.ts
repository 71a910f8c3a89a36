// Tests when the wrappers of crun and the shim handle a call themselves. Most tests replace the wrapped program with a script.

import { execFileSync } from 'node:child_process';
import {
  closeSync,
  constants,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import {
  installedProgram,
  installWrapper,
  SHIM,
} from '../../agent/containers/runtime/containerd/io/wrappers.ts';
import { sanitized } from '../support/c-programs.ts';
import { soon, TestHost } from '../support/container-host.ts';

const DELEGATED = 'delegated\n';

/** Replaces a program as a package manager does. */
function install(path: string, version: string): void {
  const script = `case $1 in --version | -v) echo "${version}" ;; *) echo delegated ;; esac`;
  writeFileSync(`${path}.new`, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  renameSync(`${path}.new`, path);
}

async function setUp(t: ExecutionContext, spec: object = {}) {
  const root = mkdtempSync(join(tmpdir(), 'shoal-crun-'));
  t.teardown(() => rmSync(root, { recursive: true, force: true }));
  const [crun, fifo] = [join(root, 'bin/crun'), join(root, 'id/exec.fifo')];
  for (const directory of ['bin', 'id']) mkdirSync(join(root, directory));
  const binary = await sanitized('shoal-logger');
  const wrap = (name: 'crun' | typeof SHIM, program = installedProgram(name, `${root}/bin`)) =>
    installWrapper(name, program, root, binary);
  install(crun, 'crun version 1.8.1');
  const wrapper = wrap('crun');
  writeFileSync(join(root, 'id/config.json'), JSON.stringify(spec));
  execFileSync('mkfifo', [fifo]);
  const run = (args: string[], env = {}) =>
    execFileSync(wrapper, args, { env: { PATH: `/nonexistent:${root}/bin`, ...env } }).toString();
  /** Opens the FIFO as a created container does. */
  const waitForStart = () => {
    const fd = openSync(fifo, constants.O_RDONLY | constants.O_NONBLOCK);
    t.teardown(() => closeSync(fd));
    return fd;
  };
  const start = (env = {}) => run(['--root', root, 'start', 'id'], env);
  return { root, crun, fifo, wrap, run, start, waitForStart };
}

test('a waiting container is started without crun, and only once', async (t) => {
  const { fifo, start, waitForStart } = await setUp(t);
  const fd = waitForStart();
  t.is(start(), '');
  t.is(readSync(fd, Buffer.alloc(8)), 1);
  t.false(existsSync(fifo));
  t.is(start(), DELEGATED);
});

test('crun handles the start of a container whose process has died', async (t) => {
  const { fifo, start } = await setUp(t);
  t.is(start(), DELEGATED);
  t.true(existsSync(fifo));
});

test('crun handles a start with a poststart hook or a notification socket', async (t) => {
  const cases = [
    { spec: { hooks: { poststart: [{ path: '/bin/true' }] } }, env: {} },
    { spec: {}, env: { NOTIFY_SOCKET: '/nonexistent' } },
  ];
  for (const { spec, env } of cases) {
    const { fifo, start, waitForStart } = await setUp(t, spec);
    waitForStart();
    t.is(start(env), DELEGATED);
    t.true(existsSync(fifo));
  }
});

test('crun handles the start after it was replaced, and if its version is not tested', async (t) => {
  const { crun, wrap, start, waitForStart } = await setUp(t);
  waitForStart();
  install(crun, 'crun version 1.80');
  t.is(start(), DELEGATED);
  wrap('crun');
  t.is(start(), DELEGATED);
  install(crun, 'crun version 1.27');
  wrap('crun');
  t.is(start(), '');
});

test('a tested crun binary runs from a copy in memory, except with SELinux', async (t) => {
  const { crun, wrap, run } = await setUp(t);
  rmSync(crun);
  symlinkSync('/bin/readlink', crun);
  t.regex(run(['/proc/self/exe']), /readlink$/m);
  const { ino, mtimeNs } = statSync(crun, { bigint: true });
  wrap('crun', { identity: `${ino}-${mtimeNs}`, major: 1, minor: 8 });
  const hasSelinux = existsSync('/sys/fs/selinux/enforce');
  t.is(run(['/proc/self/exe']).startsWith('/memfd:crun'), !hasSelinux);
});

test('the cleanup after a task is skipped only for a shim with a tested version', async (t) => {
  const { root, wrap } = await setUp(t);
  const [shim, bundle] = [join(root, 'bin', SHIM), join(root, 'id')];
  mkdirSync(join(bundle, 'rootfs'));
  writeFileSync(join(bundle, 'options.json'), JSON.stringify({ root }));
  const args = ['-namespace', 'n', '-id', 'id', '-bundle', bundle, 'delete'];
  const cleanUp = () =>
    execFileSync(join(root, SHIM), args, { env: { PATH: `${root}:${root}/bin` } }).toString();
  const versions = { '1.6.20~ds1': '', 'v2.1.4': '', '2.10.0': DELEGATED, unknown: DELEGATED };
  for (const [version, output] of Object.entries(versions)) {
    install(shim, `${SHIM}:\n  Version:  ${version}\n  Go version: go1.7.1`);
    if (existsSync(join(root, SHIM))) t.is(cleanUp(), DELEGATED, 'the shim was replaced');
    wrap(SHIM);
    t.is(cleanUp(), output, version);
  }
});

test('containers run with and without the shortcuts', async (t) => {
  const host = await TestHost.start({ shimGroup: () => 'shared' });
  const { folder, paths } = host.daemon;
  const shimCache = join(paths.state, 'shims');
  const runSome = () =>
    Promise.all(
      [1, 2, 3].map(async (code) => {
        const id = await host.run(`exit ${code}`);
        return (await host.runtime.wait(id, soon())).exitCode;
      }),
    );
  let left: string[] = [];
  try {
    await host.run('exec sleep 600'); // Keeps the shared shim running.
    t.deepEqual(await runSome(), [1, 2, 3]);
    t.true(existsSync(shimCache));
    rmSync(shimCache, { recursive: true });
    rmSync(join(paths.root, `bin/${SHIM}.tested`));
    rmSync(join(folder, 'state/bin/crun.tested'));
    t.deepEqual(await runSome(), [1, 2, 3]);
    t.false(existsSync(shimCache));
  } finally {
    left = await host.daemon.stop();
  }
  t.deepEqual(left, []);
});
