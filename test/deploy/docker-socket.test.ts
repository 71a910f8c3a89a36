import { execFile, execFileSync } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readlinkSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';

const SCRIPT = fileURLToPath(new URL('../../deploy/docker-socket.sh', import.meta.url));

function host(t: ExecutionContext) {
  const root = mkdtempSync(join(tmpdir(), 'shoal-host-'));
  t.teardown(() => rmSync(root, { recursive: true }));
  for (const folder of ['run', 'etc/tmpfiles.d', 'bin']) {
    mkdirSync(join(root, folder), { recursive: true });
  }
  const PATH = join(root, 'bin');
  for (const tool of ['readlink', 'rm', 'ln', 'perl'])
    symlinkSync(`/bin/${tool}`, join(PATH, tool));
  return {
    link: join(root, 'run/docker.sock'),
    rule: join(root, 'etc/tmpfiles.d/shoal.conf'),
    setUp: () => execFileSync('/bin/sh', [SCRIPT, root], { env: { PATH } }),
    setUpAsync: () => promisify(execFile)('/bin/sh', [SCRIPT, root], { env: { PATH } }),
    installDocker: () => symlinkSync('/bin/true', join(PATH, 'dockerd')),
    /** Installs a systemctl for which only the given queries succeed, such as `is-enabled docker.socket`. */
    setUnits: (...queries: readonly string[]) => {
      const cases = queries.map((query) => `[ "$1 $3" != '${query}' ] || exit 0\n`).join('');
      writeFileSync(join(PATH, 'systemctl'), `#!/bin/sh\n${cases}exit 1\n`, { mode: 0o755 });
    },
  };
}

test('setup links /run/docker.sock to shoald, also after a reboot, until Docker is installed', (t) => {
  const { link, rule, setUp, installDocker } = host(t);
  setUp();
  setUp();
  t.is(readlinkSync(link), 'shoal/shoal.sock');
  t.true(existsSync(rule));
  installDocker();
  setUp();
  t.throws(() => readlinkSync(link), { code: 'ENOENT' });
  t.false(existsSync(rule));
});

test('setup does not touch the socket of another daemon', (t) => {
  const { link, setUp, installDocker } = host(t);
  writeFileSync(link, 'theirs');
  setUp();
  t.throws(() => readlinkSync(link), { code: 'EINVAL' });
  installDocker();
  setUp();
  t.true(existsSync(link));
});

test('setup links the socket only if both units of an installed Docker are disabled and stopped', (t) => {
  const { link, rule, setUp, installDocker, setUnits } = host(t);
  installDocker();
  for (const verb of ['is-enabled', 'is-active']) {
    for (const unit of ['docker.socket', 'docker.service']) {
      setUnits();
      setUp();
      t.is(readlinkSync(link), 'shoal/shoal.sock');
      t.true(existsSync(rule));
      setUnits(`${verb} ${unit}`);
      t.regex(setUp().toString(), /Docker is enabled/);
      t.throws(() => readlinkSync(link), { code: 'ENOENT' });
      t.false(existsSync(rule));
    }
  }
});

test('setup replaces the socket file of a stopped Docker, but not that of a running one', async (t) => {
  const { link, rule, setUpAsync, installDocker, setUnits } = host(t);
  installDocker();
  setUnits();
  // Node deletes the path on which it listened. Renaming the socket keeps the file, as systemd does.
  const daemon = createServer((_, response) => response.end('OK')).listen(`${link}.new`);
  await once(daemon, 'listening');
  renameSync(`${link}.new`, link);
  t.regex((await setUpAsync()).stdout, /Another daemon/);
  t.true(lstatSync(link).isSocket());
  t.false(existsSync(rule));

  await once(daemon.close(), 'close');
  await setUpAsync();
  t.is(readlinkSync(link), 'shoal/shoal.sock');
  t.true(existsSync(rule));
});
