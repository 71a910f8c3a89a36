// Checks which tasks a scale-down removes, and that it records those that their agents had to kill.

import test, { type ExecutionContext } from 'ava';
import type { TaskActivity } from '../../../../manager/scheduling/orchestrator/context.ts';
import { runOrchestrator } from '../../../../manager/scheduling/orchestrator/runner.ts';
import { taskStatusAction } from '../../../../manager/store/tables.ts';
import { type Task, TaskState, TaskStatus } from '../../../../shared/gen/shoal/v1/objects.ts';
import { withReplicas } from '../../../../shared/model/service/replicas.ts';
import { errorFields } from '../../../../shared/reasons/write.ts';
import { SimulatedCluster, type SimulatedClusterOptions } from '../../../support/leader.ts';
import { serviceFixture } from '../../../support/objects.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';

type Spec = NonNullable<Parameters<typeof serviceFixture>[0]>['spec'];

const IDLE: TaskActivity = { cpuCores: 0.01, connections: 5 };
const CONNECTED = { ...IDLE, connections: 9 };
const COMPUTING = { ...IDLE, cpuCores: 0.8 };
const SLOW_STOP = { behaviour: () => ({ stopMs: 120_000 }) };

async function start(
  t: ExecutionContext,
  replicas: number,
  options: SimulatedClusterOptions = {},
  spec: Spec = {},
) {
  const activities = new Map<string, TaskActivity | undefined>();
  const autoscaler = {
    activityOf: ({ id }: Task) => (activities.has(id) ? activities.get(id) : IDLE),
  };
  const cluster = await SimulatedCluster.start({
    ...options,
    orchestrator: (deps, signal) => runOrchestrator({ ...deps, autoscaler }, signal),
  });
  t.teardown(() => cluster.stopLeading());
  const mode = { $case: 'replicated', value: { replicas } } as const;
  const id = await cluster.create(serviceFixture({ spec: { mode, ...spec } }));
  await cluster.until(() => cluster.serving(id).length === replicas);
  await cluster.run(100);
  return {
    cluster,
    id,
    tasks: cluster.serving(id),
    observe(tasks: readonly Task[], activity: TaskActivity | undefined) {
      for (const task of tasks) activities.set(task.id, activity);
    },
    /** Returns the tasks that remain. */
    async scale(count: number) {
      await cluster.update(id, (before) => withReplicas(before, count));
      await cluster.until(() => cluster.serving(id).length === count);
      return cluster.serving(id);
    },
    /** Reports that the tasks were killed at the end of their grace period. */
    async kill(tasks: readonly Task[], isIgnored = false) {
      const status = TaskStatus.fromPartial({
        state: TaskState.SHUTDOWN,
        atMs: cluster.nowMs,
        ...errorFields({ code: 'stop-killed', seconds: 10, isIgnored }),
      });
      await cluster.fixture.writer.write(tasks.map((task) => taskStatusAction(task.id, status)));
      await cluster.run(100);
    },
  };
}

const slotsOf = (tasks: readonly Task[]) => tasks.map(({ slot }) => slot);
const nodeCount = (tasks: readonly Task[]) => new Set(tasks.map(({ nodeId }) => nodeId)).size;

for (const [title, activity, slot] of [
  ['has open connections', CONNECTED, 3],
  ['uses the CPU', COMPUTING, 3],
  ['was not measured', undefined, 3],
  ['has the lowest slot, if CPU usage differs only slightly', { ...IDLE, cpuCores: 0.03 }, 1],
] as const) {
  test(`scaling down to one keeps the task that ${title}`, async (t) => {
    const { tasks, observe, scale } = await start(t, 3);
    observe(tasks.slice(2), activity);
    t.deepEqual(slotsOf(await scale(1)), [slot]);
  });
}

test('busy tasks that share a node are kept, but the service stays on two nodes', async (t) => {
  const { tasks, observe, scale } = await start(t, 6);
  const busy = tasks.filter(({ nodeId }) => nodeId === tasks[2]?.nodeId);
  observe(busy, CONNECTED);
  const kept = slotsOf(await scale(3));
  t.true(slotsOf(busy).every((slot) => kept.includes(slot)));
  t.is(nodeCount(await scale(2)), 2);
});

test('if all tasks have work, the busiest task of each node is kept', async (t) => {
  const { tasks, observe, scale } = await start(t, 6);
  for (const task of tasks) observe([task], { ...IDLE, connections: task.slot });
  const busiest = new Map(tasks.map(({ nodeId, slot }) => [nodeId, slot]));
  t.deepEqual(slotsOf(await scale(3)), [...busiest.values()].sort());
});

test('a task that is not ready is removed before an idle one', async (t) => {
  const behaviour = ({ slot }: Task) => (slot === 1 ? { readyMs: 600_000 } : {});
  const { tasks, observe, scale } = await start(t, 2, { behaviour });
  observe(tasks.slice(0, 1), COMPUTING);
  t.deepEqual(slotsOf(await scale(1)), [2]);
});

test('activity does not decide which volume stays in use', async (t) => {
  const mounts = [{ type: 'volume', source: 'data-{{.Task.Slot}}', target: '/data' }];
  const task = { container: { image: 'db:1', mounts } };
  const { tasks, observe, scale } = await start(t, 3, {}, { task });
  observe(tasks.slice(2), CONNECTED);
  t.deepEqual(slotsOf(await scale(1)), [1]);
});

test('a service scales up from zero while its removed tasks are still stopping', async (t) => {
  const { cluster, id, scale } = await start(t, 2, SLOW_STOP);
  await scale(0);
  await scale(2);
  t.is(cluster.running(id).length, 4);
  t.is(cluster.service(id).killedTasks, undefined);
});

test('each killed task is counted once, also if writes fail', async (t) => {
  const faults = new SeededRandom(1);
  const { cluster, id, tasks, scale, kill } = await start(t, 61, { ...SLOW_STOP, faults });
  const kept = slotsOf(await scale(1));
  const removed = tasks.filter(({ slot }) => !kept.includes(slot));
  await kill(removed.slice(0, 1));
  await kill(removed.slice(1));
  await cluster.until(() => cluster.tasks(id).length === 1);
  t.like(cluster.service(id).killedTasks, { count: 60, graceSeconds: 10, specVersion: 1 });
});

test('a task that was killed before its slot was removed is not counted', async (t) => {
  const { cluster, id, tasks, scale, kill } = await start(t, 1);
  await kill(tasks);
  await scale(0);
  await cluster.until(() => cluster.tasks(id).length === 0);
  t.is(cluster.service(id).killedTasks, undefined);
});

test('a program that ignores its stop signal counts only if its service is autoscaled', async (t) => {
  for (const spec of [{}, { autoscale: { max: 3 } }]) {
    const { cluster, id, tasks, scale, kill } = await start(t, 1, SLOW_STOP, spec);
    await scale(0);
    await kill(tasks, true);
    t.deepEqual(cluster.tasks(id), []);
    t.is(cluster.service(id).killedTasks?.isSignalIgnored, spec.autoscale && true);
  }
});
