import test from 'ava';
import { ConnectionSweeper } from '../../../../agent/network/connections/sweeper.ts';
import type { AttachedTask } from '../../../../agent/network/model/facts.ts';
import { NO_SILENT_HOSTS } from '../../../../agent/network/model/paths.ts';
import { ViewIndex } from '../../../../agent/network/model/view-index.ts';
import { silentLog } from '../../../../shared/log.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { decodeView, type PlainView } from '../support/views.ts';

type Task = PlainView['services'][number]['tasks'][number];

const task = (id: string, last: number, node = 'n2', ready = true): Task => ({
  id,
  node,
  address: `10.0.0.${last}`,
  ready,
});
const [A, B] = [task('a', 1), task('b', 2)];

/** Returns a sweeper whose view has the tasks A and B. `sweeps` has the last bytes of the addresses of each sweep. */
async function sweeping() {
  const clock = new ManualClock();
  const view = new ViewIndex();
  const world = {
    sweeps: [] as string[],
    silent: NO_SILENT_HOSTS,
    locals: [] as string[],
    failures: 0,
  };
  const list = (addresses: ReadonlyMap<bigint, unknown>) =>
    [...addresses.keys()].map((value) => value & 255n).join();
  const sweeper = new ConnectionSweeper({
    table: {
      async endTasks(_, { gone, avoided }) {
        if (world.failures-- > 0) throw new Error('no buffer space');
        if (gone.size > 0) world.sweeps.push(`gone ${list(gone)}`);
        if (avoided.size > 0) world.sweeps.push(`avoided ${list(avoided)}`);
        return 0;
      },
      endHost: async ({ address }) => world.sweeps.push(`host ${address}`),
    },
    requestRun: () => void run(),
    clock,
    log: silentLog,
  });
  const locals = () => world.locals.map((taskId) => ({ task: { taskId } }) as AttachedTask);
  const run = () => sweeper.run(view, view.commit(), world.silent, locals);
  const setTasks = (tasks: Task[], isGivenUp = false) => {
    const networks = [{ id: 'net', name: 'net', vni: 1, subnet: '10.0.0.0/24' }];
    const services = [{ id: 'web', name: 'web', network: 'net', tasks }];
    const hosts = [{ id: 'n2', address: '192.0.2.2', isGivenUp }];
    view.replace(decodeView({ revision: 1, networks, hosts, services }, 'n1'));
    return run();
  };
  await setTasks([A, B]);
  return { world, clock, setTasks };
}

test('removed tasks are swept together after a delay, and a task that is only not ready never is', async (t) => {
  const { world, clock, setTasks } = await sweeping();
  await setTasks([{ ...A, ready: false }, B]);
  await clock.advance(60_000);
  await setTasks([B]);
  await clock.advance(400);
  await setTasks([]);
  t.deepEqual(world.sweeps, []);
  await clock.advance(60_000);
  t.deepEqual(world.sweeps, ['gone 1,2']);
});

for (const [what, silent, last, withinOneSecond] of [
  ['waits for the other tasks of an update', [], [B], []],
  ['is swept with a task that vanishes', [], [], ['gone 1,2']],
  ['is swept promptly if a host has been silent', ['n3'], [B], ['gone 1']],
] as const) {
  test(`a task that was stopped ${what}`, async (t) => {
    const { world, clock, setTasks } = await sweeping();
    world.silent = { ...NO_SILENT_HOSTS, plain: new Set(silent) };
    await setTasks([{ ...A, ready: false }, B]);
    await clock.advance(3_600_000);
    world.silent = NO_SILENT_HOSTS;
    await setTasks([{ ...A, ready: false }, B]);
    await clock.advance(60_000);
    await setTasks([B]);
    await setTasks([...last]);
    await clock.advance(1_000);
    t.deepEqual(world.sweeps, [...withinOneSecond]);
    await clock.advance(5_000);
    t.deepEqual(world.sweeps, [withinOneSecond[0] ?? 'gone 1']);
  });
}

for (const [what, next, expected] of [
  ['returns', A, []],
  ['passes its address to a task on another host', task('c', 1, 'n3'), ['gone 1']],
  ['passes its address to a task that has not started', task('c', 1, 'n2', false), ['gone 1']],
  ['passes its address to a running task on its host', task('c', 1), []],
] as const) {
  test(`a removed task that ${what} is swept at once or never`, async (t) => {
    const { world, clock, setTasks } = await sweeping();
    await setTasks([B]);
    await setTasks([next, B]);
    t.deepEqual(world.sweeps, [...expected]);
    await clock.advance(60_000);
    t.deepEqual(world.sweeps, [...expected]);
  });
}

test('a local task is swept after it has been detached', async (t) => {
  const { world, clock, setTasks } = await sweeping();
  world.locals = ['a'];
  await setTasks([B]);
  await clock.advance(5_000);
  t.deepEqual(world.sweeps, []);
  world.locals = [];
  await clock.advance(1_000);
  t.deepEqual(world.sweeps, ['gone 1']);
});

for (const [failures, expected] of [
  [2, ['gone 1']],
  [3, []],
] as const) {
  test(`a sweep has three attempts, of which ${failures} fail`, async (t) => {
    const { world, clock, setTasks } = await sweeping();
    world.failures = failures;
    await setTasks([B]);
    await clock.advance(60_000);
    t.deepEqual(world.sweeps, [...expected]);
  });
}

for (const [what, failed, hostSweeps] of [
  ['has stopped answering is swept once', ['n2'], ['host 192.0.2.2']],
  ['was always silent is never swept', [], []],
] as const) {
  test(`a host that ${what} when all of its tasks are given up`, async (t) => {
    const { world, clock, setTasks } = await sweeping();
    world.silent = { ...NO_SILENT_HOSTS, plain: new Set(['n2']), failed: new Set(failed) };
    for (const [index, tasks] of [[A, B], [], [], []].entries()) {
      await setTasks(tasks, index > 1);
      await clock.advance(1_000);
    }
    t.deepEqual(world.sweeps, ['avoided 1,2', 'gone 1,2', ...hostSweeps]);
  });
}
