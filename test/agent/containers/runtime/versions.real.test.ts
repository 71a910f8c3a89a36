// Tests containers under each supported containerd version, and checks that they keep running when the version changes.
import { setTimeout as delay } from 'node:timers/promises';
import anyTest, { type TestFn } from 'ava';
import { checkTakeover } from '../../../../agent/containers/runtime/containerd/io/takeover.ts';
import { soon, TestHost } from '../../../support/container-host.ts';
import { containerdPath } from '../../../support/containerd.ts';

const test = anyTest as TestFn;
/** The empty string selects the installed containerd, which is 1.6 on Debian 12. */
const VERSIONS = ['', '1.7', '2'];
const COUNT = 'n=0; while :; do echo $n; n=$((n+1)); sleep 0.2; done';
/** Time until idle shims have been swept. The sweep runs during a listing and again two seconds later. */
const SWEPT_MS = 2_500;

type Checks = Readonly<{
  is(actual: unknown, expected: unknown, message?: string): void;
  deepEqual(actual: unknown, expected: unknown, message?: string): void;
}>;

/**
 * Asserts that a container that was started before the last version change still runs and supports exec, stats and
 * logs.
 */
async function isWell(t: Checks, host: TestHost, id: string, pid: number): Promise<void> {
  const state = (await host.runtime.get(id))?.state;
  t.deepEqual([state?.status, state?.pid], ['running', pid]);
  t.deepEqual(await host.exec(id, 'echo in; exit 3'), { code: 3, stdout: 'in\n', stderr: '' });
  const stats = await host.runtime.stats(id);
  t.is((stats?.pids ?? 0) > 0 && (stats?.cpuTotalNs ?? 0) > 0, true, 'it has stats');
  const lines = (await host.output(id, { follow: false })).map((line) => line.slice(1));
  t.deepEqual(
    lines,
    lines.map((_, n) => String(n)),
    'no line is missing',
  );
}

async function reopen(host: TestHost): Promise<void> {
  await host.runtime.close();
  host.runtime = await host.daemon.runtime();
}

async function pidOf(host: TestHost, id: string): Promise<number> {
  return (await host.runtime.get(id))?.state.pid ?? 0;
}

for (const version of VERSIONS) {
  test(`containers keep running across restarts, with containerd ${version || 'from the host'}`, async (t) => {
    const host = await TestHost.start({}, version);
    let left: string[] = [];
    try {
      const id = await host.run(COUNT);
      const pid = await pidOf(host, id);
      const ending = await host.run('sleep 1; exit 5');
      const end = host.runtime.wait(ending, soon());
      await host.daemon.killDaemon();
      await delay(1_500);
      await host.daemon.startDaemon(version);
      t.is((await end).exitCode, 5, 'it ended while containerd was away');
      await delay(SWEPT_MS);
      await isWell(t, host, id, pid);
      await reopen(host);
      await delay(SWEPT_MS);
      await isWell(t, host, id, pid);
      t.is((await host.runtime.get(ending))?.state.exitCode, 5);
      const last = host.runtime.wait(id, soon());
      await host.runtime.kill(id, 9);
      t.is((await last).exitCode, 137);
    } finally {
      left = await host.daemon.stop();
    }
    t.deepEqual(left, []);
  });
}

test('containers keep running across containerd upgrades and compatible downgrades', async (t) => {
  const host = await TestHost.start();
  const running = new Map<string, number>();
  let left: string[] = [];
  try {
    const start = async () => {
      const id = await host.run(COUNT);
      running.set(id, await pidOf(host, id));
    };
    await start();
    for (const version of ['1.7', '', '1.7', '2']) {
      await host.runtime.close();
      await host.daemon.killDaemon();
      await host.daemon.startDaemon(version);
      host.runtime = await host.daemon.runtime();
      await delay(SWEPT_MS);
      for (const [id, pid] of running) await isWell(t, host, id, pid);
      await start();
    }
    // containerd 2 started the last container, and 1.x would kill it.
    const { state } = host.daemon.paths;
    const refused = await t.throwsAsync(checkTakeover(state, containerdPath('1.7')));
    t.regex(refused?.message ?? '', /^containerd 1\.7\S* would kill the 1 containers that contai/);
    await t.notThrowsAsync(checkTakeover(state, containerdPath('2')));
    for (const id of [...running.keys()].slice(0, 2)) {
      const end = host.runtime.wait(id, soon());
      await host.runtime.kill(id, 9);
      t.is((await end).exitCode, 137);
      await host.runtime.remove(id, { force: false });
    }
  } finally {
    left = await host.daemon.stop();
  }
  t.deepEqual(left, []);
});
