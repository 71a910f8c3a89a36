// Tests when crun's wrapper handles a call itself. A script or another program takes the place of crun.

import { execFileSync } from 'node:child_process';
import {
  closeSync,
  constants,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { sanitized } from '../../../support/c-programs.ts';

const DELEGATED = 'crun was called\n';

async function setUp(t: ExecutionContext, spec: object = {}) {
  const root = mkdtempSync(join(tmpdir(), 'shoal-crun-'));
  t.teardown(() => rmSync(root, { recursive: true, force: true }));
  const [wrapper, crun, fifo] = ['crun', 'bin/crun', 'id/exec.fifo'].map((path) =>
    join(root, path),
  ) as [string, string, string];
  for (const directory of ['bin', 'id']) mkdirSync(join(root, directory));
  symlinkSync(await sanitized('shoal-logger'), wrapper);
  writeFileSync(crun, '#!/bin/sh\necho crun was called\n', { mode: 0o755 });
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
  return { crun, fifo, run, start, waitForStart };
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

test('a crun binary runs from a copy in memory, except with SELinux', async (t) => {
  const { crun, run } = await setUp(t);
  rmSync(crun);
  symlinkSync('/bin/readlink', crun);
  const hasSelinux = existsSync('/sys/fs/selinux/enforce');
  t.is(run(['/proc/self/exe']).startsWith('/memfd:crun'), !hasSelinux);
});
