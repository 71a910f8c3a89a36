// Tests the containers of tasks, whose files are not synced to disk.

import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { TasksService } from '../../../../shared/gen/containerd/tasks.ts';
import { TASK_ID_LABEL } from '../../../../shared/labels/names.ts';
import { soon, TestHost } from '../../../support/container-host.ts';
import { until } from '../../../support/until.ts';

const TASK = { labels: { [TASK_ID_LABEL]: 'task' } };

let host: TestHost;
test.before(async () => {
  host = await TestHost.start();
});
test.after.always('nothing is left', async (t) => {
  if (host !== undefined) t.deepEqual(await host.daemon.stop(), []);
});

const state = async (id: string) => (await host.runtime.get(id))?.state;

async function restartDaemon(): Promise<void> {
  await host.runtime.close();
  host.runtime = await host.daemon.runtime();
}

test.serial('a task that was created before a daemon restart can start', async (t) => {
  const id = await host.create('exit 3', TASK);
  await restartDaemon();
  t.like(await state(id), { status: 'created' });
  await host.runtime.start(id, soon());
  t.is((await host.runtime.wait(id, soon())).exitCode, 3);
});

test.serial("the host's shutdown is recorded with the task's own exit code", async (t) => {
  const script = 'trap "exit 7" TERM; echo ready; while :; do sleep 0.1; done';
  const id = await host.run(script, { ...TASK, stopGraceMs: 120_000 });
  await until('the trap', async () => (await host.output(id, { follow: false })).length > 0);
  await host.runtime.close();
  await host.runtime.stopAll();
  // containerd has no tasks after a reboot.
  await host.daemon.client().call(TasksService.delete, { containerId: id });

  host.runtime = await host.daemon.runtime();
  t.like(await host.runtime.wait(id, soon()), { exitCode: 7, isHostShutdown: true });
  await restartDaemon();
  t.like(await state(id), { status: 'exited', exitCode: 7, isHostShutdown: true });
  await host.runtime.start(id, soon());
  await host.runtime.kill(id, 9);
  t.is((await host.runtime.wait(id, soon())).isHostShutdown, undefined);
  await host.runtime.remove(id, { force: false });
});

test.serial('after a reboot, a task without a recorded exit counts as killed', async (t) => {
  const standalone = await host.create('true');
  const finished = await host.run('exit 3', TASK);
  await host.runtime.wait(finished, soon());
  const created = await host.create('true', TASK);
  const emptyStatus = await host.create('true', TASK);
  writeFileSync(join(host.runtime.directoryOf(emptyStatus), 'life.json'), '');
  const noDirectory = await host.create('true', TASK);
  rmSync(host.runtime.directoryOf(noDirectory), { recursive: true });
  rmSync(join('/dev/shm', `shoal-test-${host.daemon.name}`, 'boot-id'));

  await restartDaemon();
  t.like(await state(standalone), { status: 'created' });
  t.like(await state(finished), { status: 'exited', exitCode: 3 });
  for (const id of [created, emptyStatus, noDirectory]) {
    t.like(await state(id), { status: 'exited', exitCode: 137 });
    await host.runtime.remove(id, { force: false });
  }
});
