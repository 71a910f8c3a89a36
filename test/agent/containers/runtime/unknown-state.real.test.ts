// Checks that containers keep running when the runtime cannot interpret their state while listing them.

import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import anyTest, { type TestFn } from 'ava';
import { ContainerDirectories } from '../../../../agent/containers/runtime/io/container-directories.ts';
import { soon, TestHost } from '../../../support/container-host.ts';
import { suspend } from '../../../support/suspend.ts';

const test = anyTest as TestFn;
let host: TestHost;
test.before(async () => {
  host = await TestHost.start();
});
test.after.always('nothing is left', async (t) => {
  if (host !== undefined) t.deepEqual(await host.daemon.stop(), []);
});

/** Time until idle shims have been swept. The sweep runs during a listing and again two seconds later. */
const SWEPT_MS = 2_500;
const state = async (id: string) => (await host.runtime.get(id))?.state;

async function reopen(): Promise<void> {
  await host.runtime.close();
  host.runtime = await host.daemon.runtime();
}

test.serial('a container with an unresponsive shim is assumed to be running', async (t) => {
  const id = await host.run('exec sleep 600');
  const { pid = 0 } = (await state(id)) ?? {};
  const shim = Number(
    host.daemon
      .processes()
      .find((line) => line.includes(`-id ${id}`))
      ?.split(' ')[0],
  );
  await suspend(shim);
  try {
    // containerd times out on the shim after two seconds and reports the state as unknown.
    await reopen();
    t.is((await state(id))?.status, 'running');
  } finally {
    process.kill(shim, 'SIGCONT');
  }
  for (let turn = 0; (await state(id))?.pid !== pid && turn < 4_000; turn += 1) await delay(20);
  t.like(await state(id), { status: 'running', pid });
  const end = host.runtime.wait(id, soon());
  await host.runtime.kill(id, 9);
  t.is((await end).exitCode, 137);
  await host.runtime.remove(id, { force: false });
});

test.serial('no shim is killed while a task might belong to a newer containerd', async (t) => {
  const id = await host.run('exec sleep 600');
  const before = await state(id);
  const tasks = join(host.daemon.paths.state, 'io.containerd.runtime.v2.task', host.daemon.name);
  const bootstrap = join(tasks, id, 'bootstrap.json');
  writeFileSync(bootstrap, JSON.stringify({ version: 9, address: 'later:1', protocol: 'later' }));
  await reopen();
  await delay(SWEPT_MS);
  t.deepEqual(await state(id), before);
  t.is((await host.exec(id, 'exit 3')).code, 3);
  rmSync(bootstrap);
  await host.runtime.remove(id, { force: true });
});

test.serial(
  "a running container's files are kept even if containerd has no record of it",
  async (t) => {
    const id = await host.run('exec sleep 600');
    const folder = mkdtempSync(join(tmpdir(), 'shoal-folders-'));
    t.teardown(() => rmSync(folder, { recursive: true, force: true }));
    const folders = new ContainerDirectories(folder, folder);
    for (const each of [id, 'ended']) mkdirSync(folders.logs(each), { recursive: true });
    t.deepEqual(await folders.removeOthers(new Set()), [id]);
    t.true(existsSync(folders.logs(id)));
    t.false(existsSync(folders.logs('ended')));
    await host.runtime.remove(id, { force: true });
  },
);
