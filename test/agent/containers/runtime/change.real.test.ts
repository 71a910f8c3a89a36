// Tests updates to existing containers and access to their files, on a private containerd.
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import anyTest, { type TestFn } from 'ava';
import type { ContainerConfig } from '../../../../agent/containers/runtime/types.ts';
import { soon, TestHost } from '../../../support/container-host.ts';

const test = anyTest as TestFn;
let host: TestHost;
/** Ids of the containers that were assigned a shim group. */
const grouped: string[] = [];
test.before(async () => {
  const shimGroup = ({ id }: ContainerConfig) => `group${grouped.push(id)}`;
  host = await TestHost.start({ shimGroup });
});
test.after.always('nothing is left', async (t) => {
  if (host !== undefined) t.deepEqual(await host.daemon.stop(), []);
});

/** Restarts the runtime, as a daemon upgrade does. */
async function restart(): Promise<void> {
  await host.runtime.close();
  host.runtime = await host.daemon.runtime();
}

const NO_LIMITS = { nanoCpus: 0, memoryBytes: 0, memoryReservationBytes: 0, pids: 0 };

test.serial('a container is assigned to a shim group once, however often it starts', async (t) => {
  const id = await host.create('exit 3');
  for (const hosts of ['', '192.0.2.1 one']) {
    await host.runtime.start(id, soon(), { hosts });
    t.is((await host.runtime.wait(id, soon())).exitCode, 3);
  }
  t.deepEqual(grouped, [id]);
  await host.runtime.remove(id, { force: true });
});

test.serial(
  'a paused container stays paused across a daemon restart and resumes for a stop signal',
  async (t) => {
    const { runtime } = host;
    const id = await host.run('trap "exit 7" TERM; while :; do sleep 0.05; done');
    await t.throwsAsync(runtime.unpause(id), { message: `Container ${id} is not paused` });
    await runtime.pause(id);
    t.is((await runtime.get(id))?.state.status, 'paused');
    await t.throwsAsync(runtime.pause(id), { message: `Container ${id} is already paused` });
    await t.throwsAsync(host.exec(id, 'true'), { message: /is paused, unpause/ });
    await runtime.unpause(id);
    t.is((await host.exec(id, 'echo awake')).stdout, 'awake\n');
    await runtime.pause(id);
    await restart();
    t.is(
      (await host.runtime.get(id))?.state.status,
      'paused',
      'also for a daemon that comes later',
    );
    await host.runtime.kill(id, 15);
    t.is((await host.runtime.wait(id, soon())).exitCode, 7);
    await host.runtime.remove(id, { force: false });
  },
);

test.serial('limit updates apply immediately, survive a restart and can be removed', async (t) => {
  const { runtime } = host;
  const id = await host.run('exec sleep 600', {
    resources: { ...NO_LIMITS, memoryBytes: 64 << 20, pids: 20 },
  });
  const limits = async () => {
    const stats = await runtime.stats(id);
    return [stats?.memoryLimitBytes, stats?.pidsLimit];
  };
  const resources = { ...NO_LIMITS, memoryBytes: 96 << 20, pids: 30, nanoCpus: 5e8 };
  await runtime.update(id, resources);
  t.deepEqual(await limits(), [96 << 20, 30]);
  t.deepEqual((await runtime.get(id))?.config.resources, resources);
  await runtime.kill(id, 9);
  await runtime.wait(id, soon());
  await runtime.start(id, soon());
  t.deepEqual(await limits(), [96 << 20, 30]);
  await runtime.update(id, NO_LIMITS);
  t.true(((await limits())[0] ?? 0) > 96 << 20);
  t.is((await limits())[1], 0);
  await runtime.remove(id, { force: true });
});

test.serial('a configuration change survives a daemon restart', async (t) => {
  const id = await host.create('exit 3');
  await host.runtime.configure(id, { name: 'new-name' });
  await restart();
  t.is((await host.runtime.get(id))?.config.name, 'new-name');
  await host.runtime.start(id, soon());
  t.is((await host.runtime.wait(id, soon())).exitCode, 3);
  await host.runtime.remove(id, { force: true });
});

test.serial("a container's files are accessible before, while and after it runs", async (t) => {
  const { runtime } = host;
  const volume = mkdtempSync(join(tmpdir(), 'shoal-volume-'));
  t.teardown(() => rmSync(volume, { recursive: true, force: true }));
  writeFileSync(join(volume, 'in-volume'), 'v');
  mkdirSync(join(volume, 'etc'));
  const mount = {
    type: 'bind',
    source: volume,
    readOnly: false,
    propagation: '',
    recursive: true,
  } as const;
  const id = await host.create('until [ -e /late ]; do sleep 0.05; done; cat /early > /seen', {
    mounts: [
      { ...mount, target: '/new/place' },
      { ...mount, target: '/bin/deep' },
    ],
    hosts: '1.2.3.4 x\n',
  });
  await runtime.withRoot(id, async (root) => {
    t.is(readFileSync(join(root, 'new/place/in-volume'), 'utf8'), 'v');
    t.is(readFileSync(join(root, 'bin/deep/in-volume'), 'utf8'), 'v');
    t.is(readFileSync(join(root, 'etc/hosts'), 'utf8'), '1.2.3.4 x\n');
    writeFileSync(join(root, 'early'), 'e');
  });
  await runtime.start(id, soon());
  await runtime.withRoot(id, async (root) => {
    t.is(readFileSync(join(root, 'new/place/in-volume'), 'utf8'), 'v');
    writeFileSync(join(root, 'late'), 'l');
  });
  await runtime.wait(id, soon());
  const seen = await runtime.withRoot(id, async (root) => readFileSync(join(root, 'seen'), 'utf8'));
  t.is(seen, 'e');
  await runtime.remove(id, { force: false });
  const closed = await host.create('true', { readOnly: true });
  await runtime.withRoot(closed, async (root) => {
    t.true(existsSync(join(root, 'bin/sh')));
    t.throws(() => writeFileSync(join(root, 'x'), 'x'), { code: 'EROFS' });
  });
  await runtime.remove(closed, { force: false });
});

test.serial('a terminal can be resized before and after the start', async (t) => {
  const { runtime } = host;
  const id = await host.create('stty size; until [ -e /go ]; do sleep 0.05; done; stty size', {
    tty: true,
  });
  await runtime.resize(id, 101, 33);
  await runtime.start(id, soon());
  while ((await host.output(id, { follow: false })).length < 1) await new Promise(setImmediate);
  await runtime.resize(id, 120, 40);
  await host.exec(id, 'touch /go');
  await runtime.wait(id, soon());
  t.deepEqual(await host.output(id), ['133 101\r', '140 120\r']);
  await runtime.remove(id, { force: false });
});
