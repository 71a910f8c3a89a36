// Tests how ContainerdRuntime creates, starts, stops and removes containers, on a private containerd.
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import anyTest, { type TestFn } from 'ava';
import { isShoalError } from '../../../../shared/errors.ts';
import type { containerConfig } from '../../../support/container-config.ts';
import { soon, TestHost } from '../../../support/container-host.ts';
import { until } from '../../../support/until.ts';

const test = anyTest as TestFn<TestHost>;
let host: TestHost;
test.before(async () => {
  host = await TestHost.start();
});
test.after.always('nothing is left', async (t) => {
  if (host !== undefined) t.deepEqual(await host.daemon.stop(), []);
});

const NEW_ID = 'd'.repeat(64);

test.serial(
  'a container runs, writes output, exits with its code and leaves nothing behind',
  async (t) => {
    const id = await host.run('echo out; echo err >&2; head -c 1000000 /dev/zero > /big; exit 3');
    const end = await host.runtime.wait(id, soon());
    const written = await host.runtime.writtenBytes(id);
    t.true(written >= 1_000_000 && written < 2_000_000, `${written}`);
    t.is(end.exitCode, 3);
    t.false(end.oomKilled);
    t.deepEqual((await host.output(id)).sort(), ['1out', '2err']);
    const state = (await host.runtime.get(id))?.state;
    t.like(state, { status: 'exited', exitCode: 3, pid: 0 });
    t.true((state?.finishedAtMs ?? 0) >= (state?.startedAtMs ?? Infinity));
    await host.runtime.remove(id, { force: false });
    await host.runtime.remove(id, { force: false });
    t.is(await host.runtime.get(id), undefined);
    t.false(existsSync(join(host.daemon.folder, 'state/containers', id)));
  },
);

test.serial('the log of a container that has just exited is complete', async (t) => {
  const id = await host.run('echo first; printf last');
  await host.runtime.wait(id, soon());
  t.deepEqual(await host.output(id, { follow: false }), ['1first', '1last']);
  await host.runtime.remove(id, { force: false });
});

test.serial('a container without a log runs normally, and reading its log fails', async (t) => {
  for (const tty of [false, true]) {
    // The output exceeds the buffer of a pipe or terminal, so the container exits only if something drains it.
    const script = 'head -c 300000 /dev/zero | tr "\\0" x; exit 4';
    const id = await host.run(script, { logDriver: 'none', tty });
    t.is((await host.runtime.wait(id, soon())).exitCode, 4);
    const query = { stdout: true, stderr: true, follow: true, tail: -1, sinceMs: 0, untilMs: 0 };
    t.throws(() => host.runtime.logs(id, query, soon()), {
      message: 'configured logging driver does not support reading',
    });
    t.deepEqual(readdirSync(join(host.daemon.folder, 'state/containers', id, 'logs')), []);
    await host.runtime.remove(id, { force: false });
  }
});

test.serial("the environment inside a container matches Docker's", async (t) => {
  const lines = await host.outputOf(
    'id; hostname; cat /etc/resolv.conf; echo $A $PATH; pwd; grep -E "Cap(Eff|Bnd)|Seccomp:|NoNewPrivs" /proc/self/status; cat /proc/sys/net/ipv4/ip_unprivileged_port_start; ls /sys/class/net; (echo x > /proc/sys/kernel/domainname) 2>/dev/null || echo ro; ls /sys/firmware | wc -l; stat -c "%a %s" /.dockerenv; wc -c < /proc/interrupts',
    { hostname: 'web-1', env: ['A=1'], workingDir: '/made/up' },
  );
  t.deepEqual(
    lines.map((line) => line.slice(1).replace(/\t/g, ' ')),
    [
      'uid=0(root) gid=0(root) groups=0(root),10(wheel)',
      'web-1',
      'nameserver 127.0.0.11',
      '1 /usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
      '/made/up',
      'CapEff: 00000000a80425fb',
      'CapBnd: 00000000a80425fb',
      'NoNewPrivs: 0',
      'Seccomp: 2',
      '0',
      'lo',
      'ro',
      '0',
      '755 0',
      '0',
    ],
  );
});

test.serial('the seccomp filter also applies to later containers and to execs', async (t) => {
  const script = 'grep Seccomp: /proc/self/status; date -s 2020-01-01 2>&1 | head -n 1';
  for (let turn = 0; turn < 3; turn += 1) {
    const id = await host.run(`${script}; exec sleep 60`);
    const { stdout } = await host.exec(id, script);
    t.regex(stdout, /^Seccomp:\s2\n.*not permitted/);
    const lines = () => host.output(id, { follow: false });
    while ((await lines()).length < 2) await new Promise(setImmediate);
    t.deepEqual(
      await lines(),
      stdout
        .trimEnd()
        .split('\n')
        .map((line) => `1${line}`),
    );
    await host.runtime.remove(id, { force: true });
  }
});

test.serial('an empty volume is populated from the image', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'shoal-volume-'));
  t.teardown(() => rmSync(folder, { recursive: true, force: true }));
  const volume = (name: string, target: string, noCopy = false) => {
    const source = join(folder, name, '_data');
    mkdirSync(source, { recursive: true });
    const mount = {
      type: 'volume',
      name,
      source,
      target,
      readOnly: false,
      driver: 'local',
    } as const;
    return { ...mount, noCopy };
  };
  const kept = volume('kept', '/etc');
  writeFileSync(join(kept.source, 'own'), 'mine');
  const lists = async (mount: typeof kept) =>
    (await host.outputOf(`cd ${mount.target}; ls; stat -c %a .`, { mounts: [mount] }))
      .map((line) => line.slice(1))
      // The runtime provides these files for every container.
      .filter((name) => !['hostname', 'hosts', 'resolv.conf'].includes(name));
  t.deepEqual(await lists(volume('etc', '/etc')), ['group', 'mtab', 'passwd', '755']);
  t.deepEqual(await lists(volume('temp', '/tmp')), ['1777']);
  t.deepEqual(await lists(volume('none', '/etc', true)), ['755']);
  t.deepEqual(await lists(volume('new', '/not/there')), ['755']);
  t.deepEqual(await lists(kept), ['own', '755']);
  t.deepEqual(readdirSync(join(folder, 'etc')).sort(), ['_data', 'image-files']);
});

test.serial(
  'populating a volume does not follow symlinks that a container created in it',
  async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'shoal-volume-'));
    t.teardown(() => rmSync(folder, { recursive: true, force: true }));
    const source = join(folder, 'v/_data');
    const outside = join(folder, 'outside');
    mkdirSync(source, { recursive: true });
    writeFileSync(outside, 'of the host', { mode: 0o600 });
    const mount = {
      type: 'volume',
      name: 'v',
      source,
      target: '/etc',
      readOnly: false,
      driver: 'local',
    } as const;
    const fill = () => host.outputOf('ls /etc; stat -c %a /etc', { mounts: [mount] });
    // Simulate a container that creates a symlink before the copy finishes.
    mkdirSync(join(folder, 'v/.copying'));
    symlinkSync(outside, join(source, 'passwd'));
    t.true((await fill()).includes('1group'));
    t.is(statSync(outside).mode & 0o777, 0o600);
    t.is(readFileSync(outside, 'utf8'), 'of the host');
    rmSync(source, { recursive: true });
    // Repeat with the volume on a separate file system.
    mkdirSync(source);
    execFileSync('mount', ['-t', 'tmpfs', 'shoal-test', source]);
    t.teardown(() => execFileSync('umount', ['--lazy', source]));
    t.true((await fill()).includes('1passwd'));
    t.is(readFileSync(join(source, 'passwd'), 'utf8').split(':')[0], 'root');
    t.deepEqual(readdirSync(join(folder, 'v')).sort(), ['_data', 'image-files']);
  },
);

test.serial('cluster volumes in one directory are populated independently', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'shoal-volume-'));
  t.teardown(() => rmSync(folder, { recursive: true, force: true }));
  const volume = (name: string) => {
    const source = join(folder, name);
    mkdirSync(source);
    writeFileSync(join(source, 'own'), 'mine');
    const clusterVolume = { id: name, name, path: source };
    const mount = { name, source, target: '/etc', readOnly: false, driver: 'cluster' };
    return { ...mount, type: 'volume', clusterVolume } as const;
  };
  const [used, interrupted] = [volume('used'), volume('interrupted')];
  mkdirSync(join(folder, '.copying-interrupted'));
  t.false((await host.outputOf('ls /etc', { mounts: [used] })).includes('1passwd'));
  t.true((await host.outputOf('ls /etc', { mounts: [interrupted] })).includes('1passwd'));
  t.deepEqual(readdirSync(folder).sort(), ['interrupted', 'used']);
});

for (const driver of ['local', 'cluster']) {
  test.serial(`the subpath of a ${driver} volume cannot escape to the host`, async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'shoal-volume-'));
    t.teardown(() => rmSync(folder, { recursive: true, force: true }));
    const data = join(folder, 'v/_data');
    mkdirSync(join(data, 'in/side'), { recursive: true });
    mkdirSync(join(folder, 'outside'));
    writeFileSync(join(folder, 'outside/secret'), 'x');
    writeFileSync(join(data, 'in/side/file'), 'part');
    symlinkSync('in/../in/side', join(data, 'link'));
    symlinkSync('../../outside', join(data, 'up'));
    symlinkSync(join(folder, 'outside'), join(data, 'away'));
    const part = (subpath: string) => ({
      mounts: [
        {
          type: 'volume',
          name: 'v',
          source: `${data}/${subpath}`,
          subpath,
          target: '/part',
          readOnly: false,
          driver,
          ...(driver === 'cluster' && { clusterVolume: { id: 'v', name: 'v', path: data } }),
          noCopy: true,
        } as const,
      ],
    });
    t.deepEqual(await host.outputOf('cat /part/file; echo y > /part/new', part('link')), ['1part']);
    t.deepEqual(await host.outputOf('cat /part', part('in/side/new')), ['1y']);
    for (const [subpath, why] of Object.entries({
      up: 'up: a symbolic link points outside the base directory',
      'away/secret': 'away/secret: a symbolic link points outside the base directory',
      none: 'no such file or directory',
    })) {
      const id = await host.create('ls /part', part(subpath));
      const message = `cannot access path ${subpath} of volume v: ${why}`;
      await t.throwsAsync(host.runtime.start(id, soon()), { message });
      await t.throwsAsync(
        host.runtime.withRoot(id, async () => undefined),
        { message },
      );
      await host.runtime.remove(id, { force: true });
    }
    t.deepEqual(readdirSync(join(folder, 'outside')), ['secret']);
  });
}

test.serial(
  'the user, tmpfs, binds, read-only root and limits are applied as requested',
  async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'shoal-bind-'));
    t.teardown(() => rmSync(folder, { recursive: true, force: true }));
    chmodSync(folder, 0o777);
    writeFileSync(join(folder, 'file'), 'from the host\n');
    const id = await host.run(
      'id -u; cat /h/file; echo x > /h/new; echo x > /root-file; echo x > /t/ok && echo tmpfs; sleep 60',
      {
        user: 'web',
        readOnly: true,
        mounts: [
          {
            type: 'bind',
            source: folder,
            target: '/h',
            readOnly: true,
            propagation: '',
            recursive: true,
          },
          {
            type: 'bind',
            source: join(folder, 'made/here'),
            target: '/made',
            readOnly: false,
            propagation: '',
            recursive: true,
            createSource: true,
          },
          { type: 'tmpfs', target: '/t', readOnly: false, sizeBytes: 1 << 20, mode: 0 },
        ],
        resources: {
          nanoCpus: 500_000_000,
          memoryBytes: 64 << 20,
          memoryReservationBytes: 32 << 20,
          pids: 20,
        },
      },
    );
    await host.until(id, (status) => status === 'running');
    while ((await host.output(id, { follow: false })).length < 5) await new Promise(setImmediate);
    t.deepEqual((await host.output(id, { follow: false })).sort(), [
      '11000',
      '1from the host',
      '1tmpfs',
      "2/bin/sh: can't create /h/new: Read-only file system",
      "2/bin/sh: can't create /root-file: Read-only file system",
    ]);
    const stats = await host.runtime.stats(id);
    t.like(stats, {
      memoryLimitBytes: 64 << 20,
      pidsLimit: 20,
      onlineCpus: stats?.onlineCpus ?? 0,
    });
    t.true((stats?.cpuTotalNs ?? 0) > 1e6 && (stats?.cpuTotalNs ?? 0) < 5e9);
    t.true((stats?.memoryUsageBytes ?? 0) > 10_000 && (stats?.memoryUsageBytes ?? 0) < 64 << 20);
    t.true((stats?.systemCpuNs ?? 0) > 1e9);
    t.true(existsSync(join(folder, 'made/here')));
    t.is(stats?.pids, (await host.runtime.processes(id)).length);
    await host.runtime.remove(id, { force: true });
    t.is(await host.runtime.stats(id).catch((error) => error.code), 'not-found');
  },
);

test.serial(
  'secrets are kept in memory and configs in files, both with their owner and mode',
  async (t) => {
    const id = await host.create(
      'cat /run/secrets/s /cfg; stat -c "%u:%g %a" /run/secrets/s /cfg; grep -c shm /proc/mounts',
      {
        user: '7',
        files: [
          { kind: 'secret', target: '/run/secrets/s', uid: 7, gid: 8, mode: 0o400 },
          { kind: 'config', target: '/cfg', uid: 0, gid: 0, mode: 0o444 },
        ],
      },
      [Buffer.from('hush\n'), Buffer.from('plain\n')],
    );
    await host.runtime.start(id, soon());
    await host.runtime.wait(id, soon());
    t.deepEqual((await host.output(id)).slice(0, 4), ['1hush', '1plain', '17:8 400', '10:0 444']);
    const onDisk = readdirSync(join(host.daemon.folder, 'state/containers', id));
    t.deepEqual(
      onDisk.filter((name) => name.startsWith('secret')),
      [],
    );
    t.true(onDisk.includes('config-1'));
    const secrets = join('/dev/shm', `shoal-test-${host.daemon.name}`, 'secrets');
    t.is(readFileSync(join(secrets, id, 'secret-0'), 'utf8'), 'hush\n');
    t.is(statSync(secrets).mode & 0o777, 0o700, 'also of those that each may read inside');
    await host.runtime.remove(id, { force: false });
    t.deepEqual(readdirSync(secrets), []);
  },
);

const unstartable: [string, string[], RegExp, number][] = [
  [
    'a missing path',
    ['/nope'],
    /exec: "\/nope": stat \/nope: no such file or directory: unknown$/,
    127,
  ],
  [
    'a missing command',
    ['nope'],
    /exec: "nope": executable file not found in \$PATH: unknown$/,
    127,
  ],
  [
    'a non-executable file',
    ['/bin/not-executable'],
    /not-executable": permission denied: unknown$/,
    126,
  ],
];
for (const [what, cmd, message, exitCode] of unstartable) {
  test.serial(
    `a start with ${what} fails with the OCI runtime's message, and the container can be removed`,
    async (t) => {
      const id = await host.create('', { cmd });
      const error = await t.throwsAsync(host.runtime.start(id, soon()), { message });
      t.true(isShoalError(error, 'invalid-argument'));
      t.regex(
        error?.message ?? '',
        /^failed to create task for container: .*OCI runtime create failed/,
      );
      const state = (await host.runtime.get(id))?.state;
      t.like(state, { status: 'created', exitCode, error: error?.message ?? '' });
      t.true((await host.output(id)).every((line) => line.startsWith('2')));
      await host.runtime.remove(id, { force: false });
    },
  );
}

test.serial('a failed container creation leaves nothing behind', async (t) => {
  const code = async (fields: Parameters<typeof containerConfig>[1]) => {
    const error = await t.throwsAsync(host.create('true', fields));
    return isShoalError(error) ? `${error.code}: ${error.message}` : String(error);
  };
  t.regex(await code({ user: 'bob' }), /^invalid-argument: unable to find user bob/);
  const mount = {
    source: '/no/such',
    target: '/x',
    readOnly: true,
    propagation: '',
    recursive: true,
  };
  t.is(
    await code({ mounts: [{ type: 'bind', ...mount }] }),
    'invalid-argument: invalid mount config for type "bind": bind source path does not exist: /no/such',
  );
  t.regex(await code({ chainId: `sha256:${'0'.repeat(64)}` }), /^not-found: /);
  await host.create('true', { id: NEW_ID });
  t.regex(await code({ id: NEW_ID }), /^already-exists: /);
  await host.runtime.remove(NEW_ID, { force: false });
  t.deepEqual(await host.runtime.list(), []);
});

test.serial(
  'a storage limit is enforced if the file system supports it, and rejected otherwise',
  async (t) => {
    const storageBytes = 5 * 1024 ** 2;
    const script = 'dd if=/dev/zero of=/big bs=64k count=160 2>/dev/null; stat -c %s /big';
    let id: string;
    try {
      id = await host.run(script, { storageBytes });
    } catch (error) {
      t.true(isShoalError(error, 'invalid-argument'));
      t.regex(String(error), /--storage-opt is supported only for overlay over xfs with 'pquota'/);
      t.deepEqual(await host.runtime.list(), []);
      return;
    }
    const [written = ''] = await host.output(id, { follow: true });
    t.true(Number(written.slice(1)) <= storageBytes, written);
    await host.runtime.remove(id, { force: true });
  },
);

test.serial('unknown ids and invalid states give different errors', async (t) => {
  const { runtime } = host;
  const code = (run: Promise<unknown>) =>
    run.then(
      () => 'fine',
      (error) => error.code,
    );
  t.is(await code(runtime.start(NEW_ID, soon())), 'not-found');
  t.is(await code(runtime.kill(NEW_ID, 9)), 'not-found');
  t.is(await code(runtime.wait(NEW_ID, soon())), 'not-found');
  t.is(await code(runtime.remove(NEW_ID, { force: true })), 'fine');
  const id = await host.create('exec sleep 60');
  t.is(await code(runtime.kill(id, 9)), 'failed-precondition');
  t.is(await code(runtime.processes(id)), 'failed-precondition');
  t.is(await code(host.exec(id, 'true')), 'failed-precondition');
  t.is(await runtime.stats(id), undefined);
  const { pid } = await runtime.start(id, soon());
  t.is((await runtime.start(id, soon())).pid, pid, 'starting twice is no error');
  t.is(await code(runtime.remove(id, { force: false })), 'failed-precondition');
  await runtime.kill(id, 9);
  t.is((await runtime.wait(id, soon())).exitCode, 137);
  t.is(await code(runtime.kill(id, 9)), 'fine', 'it has ended already');
  await runtime.remove(id, { force: false });
});

test.serial('a restarted container appends to its log', async (t) => {
  const id = await host.run('echo turn; echo x >> /count; exit $(wc -l < /count)');
  t.is((await host.runtime.wait(id, soon())).exitCode, 1);
  await host.runtime.start(id, soon());
  const { exitCode } = await host.runtime.wait(id, soon());
  t.is(exitCode, 2);
  t.deepEqual(await host.output(id), ['1turn', '1turn']);
  t.deepEqual(await host.output(id, { tail: 1 }), ['1turn']);
  await host.runtime.remove(id, { force: false });
});

test.serial('an OOM kill is detected, also for a child process', async (t) => {
  const id = await host.run('dd if=/dev/zero of=/dev/null bs=100M count=1; true', {
    resources: { nanoCpus: 0, memoryBytes: 16 << 20, memoryReservationBytes: 0, pids: 0 },
  });
  const end = await host.runtime.wait(id, soon());
  t.true(end.oomKilled);
  t.is(end.exitCode, 0);
  t.true((await host.runtime.get(id))?.state.oomKilled);
  await host.runtime.remove(id, { force: false });
});

test.serial('a running container shows the OOM kill of a child until its next start', async (t) => {
  const script =
    '[ -e /ran ] || { touch /ran; dd if=/dev/zero of=/dev/null bs=100M count=1; }; sleep 600';
  const id = await host.run(script, {
    resources: { nanoCpus: 0, memoryBytes: 16 << 20, memoryReservationBytes: 0, pids: 0 },
  });
  const state = async () => (await host.runtime.get(id))?.state;
  await until('the OOM kill', async () => (await state())?.oomKilled);
  await host.runtime.close();
  host.runtime = await host.daemon.runtime();
  t.like(await state(), { status: 'running', oomKilled: true });
  await host.runtime.kill(id, 9);
  await host.runtime.wait(id, soon());
  await host.runtime.start(id, soon());
  t.like(await state(), { status: 'running', oomKilled: false });
  await host.runtime.remove(id, { force: true });
});

test.serial('start and exit events arrive in order, and waiters receive the exit', async (t) => {
  const stop = new AbortController();
  const events = host.runtime.events(stop.signal);
  const id = await host.create('exit 9');
  const next = host.runtime.wait(id, soon());
  await host.runtime.start(id, soon());
  t.is((await next).exitCode, 9);
  const kinds: string[] = [];
  for await (const event of events) {
    if (event.kind === 'resync' || event.id !== id) continue;
    kinds.push(event.kind);
    if (event.kind !== 'exit') continue;
    t.is(event.exitCode, 9);
    stop.abort();
  }
  t.deepEqual(kinds, ['start', 'exit']);
  const waiting = await host.create('true');
  const gone = host.runtime.wait(waiting, soon());
  await host.runtime.remove(waiting, { force: false });
  await t.throwsAsync(gone, { message: /No such container/ });
  await host.runtime.remove(id, { force: false });
});

test.serial('a terminal has one stream and keeps a shell alive', async (t) => {
  const tty = await host.outputOf('tty; echo err >&2; exit 0', { tty: true });
  t.deepEqual(tty, ['1/dev/pts/0\r', '1err\r']);
  const closed = await host.run('', { cmd: ['/bin/sh'] });
  t.is((await host.runtime.wait(closed, soon())).exitCode, 0, 'a shell without stdin ends');
  const open = await host.run('', { cmd: ['/bin/sh'], tty: true, openStdin: true });
  t.is((await host.exec(open, 'usleep 100000; ls /proc/1/cwd/bin/sh')).code, 0);
  t.is((await host.runtime.get(open))?.state.status, 'running');
  for (const each of [open, closed]) await host.runtime.remove(each, { force: true });
});

test.serial('the init process reaps children and forwards signals', async (t) => {
  const id = await host.run('trap "exit 7" TERM; cat /proc/1/comm; while :; do sleep 0.1; done', {
    init: true,
  });
  while ((await host.output(id, { follow: false })).length < 1) await new Promise(setImmediate);
  t.deepEqual(await host.output(id, { follow: false }), ['1docker-init']);
  await host.runtime.kill(id, 15);
  t.is((await host.runtime.wait(id, soon())).exitCode, 7);
  await host.runtime.remove(id, { force: false });
});

test.serial(
  'concurrent starts all succeed, and starts cancelled in the queue do not run',
  async (t) => {
    const ids = await Promise.all(Array.from({ length: 12 }, () => host.create('exec sleep 60')));
    const giveUp = new AbortController();
    const starts = ids.map((id, n) => host.runtime.start(id, n < 8 ? soon() : giveUp.signal));
    giveUp.abort(new Error('not wanted'));
    const results = await Promise.allSettled(starts);
    t.is(results.slice(0, 8).filter(({ status }) => status === 'fulfilled').length, 8);
    const states = await Promise.all(ids.map(async (id) => (await host.runtime.get(id))?.state));
    t.is(states.filter((state) => state?.status === 'running').length, 8);
    t.true(states.slice(8).every((state) => state?.status === 'created'));
    await Promise.all(ids.map((id) => host.runtime.remove(id, { force: true })));
  },
);

test.serial('a forced removal during a start removes the container', async (t) => {
  const id = await host.create('exec sleep 60');
  const started = host.runtime.start(id, soon()).catch(() => undefined);
  await host.runtime.remove(id, { force: true });
  await started;
  t.is(await host.runtime.get(id), undefined);
});
