// What a process sees in its container, on a private containerd.
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import anyTest, { type TestFn } from 'ava';
import { capabilities } from '../../../../agent/containers/runtime/security/capabilities.ts';
import { seccompProfile } from '../../../../agent/containers/runtime/security/seccomp.ts';
import { compileSeccomp } from '../../../../agent/containers/runtime/security/seccomp-bpf.ts';
import { ABIS } from '../../../../agent/containers/runtime/security/system-call-numbers.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import { soon, TestHost } from '../../../support/container-host.ts';
import { runFilter } from '../../../support/seccomp-filter.ts';

const test = anyTest as TestFn;
let host: TestHost;
test.before(async () => {
  // containerd and its shims inherit this score, as they inherit that of shoald.
  writeFileSync('/proc/self/oom_score_adj', '200');
  host = await TestHost.start();
});
test.after.always('nothing is left', async (t) => {
  if (host !== undefined) t.deepEqual(await host.daemon.stop(), []);
});

test.serial('a container and its execs do not inherit the OOM score of the daemon', async (t) => {
  const id = await host.run('exec sleep 600');
  const { stdout } = await host.exec(id, 'cat /proc/1/oom_score_adj /proc/self/oom_score_adj');
  t.is(stdout, '0\n0\n');
  const adjusted = await host.run('exec sleep 600', { oomScoreAdj: 300 });
  t.is((await host.exec(adjusted, 'cat /proc/self/oom_score_adj')).stdout, '300\n');
});

test.serial('HOME and TERM follow the user and the terminal of each process', async (t) => {
  t.deepEqual(await host.outputOf('echo $HOME', { user: '4321' }), ['1/']);
  const id = await host.run('exec sleep 600', { tty: true, user: 'web' });
  const seen = async (user: string) => (await host.exec(id, 'echo $HOME $TERM', { user })).stdout;
  t.deepEqual([await seen(''), await seen('0'), await seen('4321')], ['/home\n', '/root\n', '/\n']);
});

test.serial('a mounted /etc/passwd determines HOME', async (t) => {
  const source = join(host.daemon.folder, 'passwd');
  writeFileSync(source, 'guest:x:4321:0::/tmp:/bin/sh\n');
  const bind = { source, target: '/etc/passwd', readOnly: true, propagation: '', recursive: true };
  const mounts = [{ type: 'bind' as const, ...bind }];
  t.deepEqual(await host.outputOf('echo $HOME', { user: '4321', mounts }), ['1/tmp']);
});

test.serial('an exec as another user keeps the added groups and owns its terminal', async (t) => {
  const id = await host.run('exec sleep 600', { groups: ['4242'] });
  const script = 'echo $(id -G) $(stat -Lc %u /dev/stderr) >/dev/stdout';
  const users = ['7', '9', '8'];
  const results = await Promise.all(
    users.map((user) => host.exec(id, script, { user, tty: true })),
  );
  t.deepEqual(
    results.map(({ stdout }) => stdout.trim()),
    users.map((user) => `0 4242 ${user}`),
  );
});

test.serial('/dev/null stays owned by root, in the container and on the host', async (t) => {
  const id = await host.run('exec sleep 600', { user: 'web' });
  const { stdout } = await host.exec(id, 'stat -c %u:%g /dev/null; stat -Lc %t:%T /dev/stdin; cat');
  t.is(stdout, '0:0\n1:3\n');
  t.is(statSync('/dev/null').uid, 0);
});

test.serial('an exec starts with both open file limits of its container', async (t) => {
  const id = await host.run('exec sleep 600', {
    ulimits: [{ name: 'nofile', soft: 100, hard: 200 }],
  });
  t.is((await host.exec(id, 'ulimit -Sn; ulimit -Hn')).stdout, '100\n200\n');
});

test.serial('/etc/mtab is a link to the mount table', async (t) => {
  t.deepEqual(await host.outputOf('busybox readlink /etc/mtab; stat -c %a /etc'), [
    '1/proc/mounts',
    '1755',
  ]);
});

test.serial('a script without its interpreter fails with a plain message', async (t) => {
  const id = await host.create('', { entrypoint: [], cmd: ['/entry'] });
  await host.runtime.withRoot(id, async (root) => {
    writeFileSync(join(root, 'entry'), '#!/bin/sh\r\n', { mode: 0o755 });
  });
  await host.runtime.start(id, soon());
  t.deepEqual(await host.output(id), ['2exec /entry: no such file or directory']);
});

test.serial("crun's error is also recognized if it arrives in pieces", async (t) => {
  const record = '{"msg":"exec container process `/a`: Exec format error","level":"error"}';
  const script = `printf %s '${record}' >&2; usleep 20000; echo >&2`;
  t.deepEqual(await host.outputOf(script), ['2exec /a: exec format error']);
});

test.serial(
  'pausing a container as it exits succeeds or reports that it is not running',
  async (t) => {
    for (const micros of [0, 0, 1_000, 3_000, 6_000, 10_000]) {
      const id = await host.run(`exec usleep ${micros}`);
      const error = await host.runtime.pause(id).catch((error: unknown) => error);
      t.true(error === undefined || isShoalError(error, 'failed-precondition'), String(error));
    }
  },
);

test.serial('the compiled filter agrees with libseccomp on every ABI', async (t) => {
  const standard = seccompProfile(capabilities([], []), process.arch);
  if (standard === undefined) return t.fail(`no profile for ${process.arch}`);
  // crun compiles a profile with libseccomp if it allows by default. Here, each rule has its own errno so that a wrong number shows.
  const names = [...new Set(Object.values(ABIS).flatMap(({ numbers }) => [...numbers.keys()]))];
  const needed = new Set(standard.syscalls.flatMap((rule) => rule.names));
  const syscalls = names.map((name, index) => ({
    names: [name],
    ...(needed.has(name)
      ? { action: 'SCMP_ACT_LOG' }
      : { action: 'SCMP_ACT_ERRNO', errnoRet: 100 + index }),
  }));
  const profile = { architectures: Object.keys(ABIS), syscalls };
  const quiet = syscalls.filter(({ action }) => action !== 'SCMP_ACT_LOG');
  const seccomp = JSON.stringify({ ...profile, syscalls: quiet, defaultAction: 'SCMP_ACT_ALLOW' });
  const id = await host.run('exec sleep 600', { security: { seccomp } });
  const { folder, name } = host.daemon;
  const theirs = readFileSync(join(folder, 'run/runc', name, id, 'seccomp.bpf'));
  const [native = ''] = standard.architectures;
  const ours = compileSeccomp({ ...profile, defaultAction: 'SCMP_ACT_KILL' }, native);
  if (ours === undefined) return t.fail('the profile was not compiled');
  let compared = 0;
  for (const { audit, base } of Object.values(ABIS)) {
    for (let number = base; number < base + 600; number += 1) {
      const expected = runFilter(theirs, { audit, number });
      // libseccomp allows the calls that have no rule or that are newer than the library.
      if (expected === 0x7fff0000) continue;
      t.is(
        runFilter(ours, { audit, number }),
        expected,
        `ABI ${audit.toString(16)}, call ${number}`,
      );
      compared += 1;
    }
  }
  t.true(compared > 300);
});
