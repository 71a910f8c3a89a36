import test from 'ava';
import { runOrchestrator } from '../../../../manager/scheduling/orchestrator/runner.ts';
import { runScheduler } from '../../../../manager/scheduling/scheduler/runner.ts';
import { taskDesiredStateAction } from '../../../../manager/store/desired-state.ts';
import { createAction } from '../../../../manager/store/tables.ts';
import { writeInBatches } from '../../../../manager/store/writer.ts';
import { type Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../shared/log.ts';
import { nodeFixture, serviceFixture, taskOf, taskSpecFixture } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';

/** Starts a loop on a store in which the tasks `last` are in a later slice than the tasks `first`. */
async function newLeader(run: typeof runScheduler, first: Task[], last: Task[]) {
  const node = nodeFixture({ id: 'node' });
  const mode = { $case: 'replicated', value: { replicas: 10_000 } } as const;
  const service = serviceFixture({ spec: { mode } });
  const model = taskOf(service, { nodeId: node.id, status: { state: TaskState.RUNNING } });
  const others = Array.from({ length: 10_000 }, (_, i) => ({ ...model, id: `t${i}`, slot: i + 1 }));
  const fixture = await storeFixture({ node: [node], service: [service] });
  const actions = [...first, ...others, ...last].map((task) => createAction('task', task));
  await writeInBatches(fixture.writer, actions);
  const stop = new AbortController();
  const ended = run({ ...fixture, log: silentLog }, stop.signal);
  const finish = async () => {
    await fixture.clock.advance(100);
    stop.abort();
    await ended;
  };
  return { ...fixture, finish };
}

test('a new scheduler places nothing until it has loaded all tasks, and follows changes meanwhile', async (t) => {
  const task = taskSpecFixture({ resources: { reservations: { memoryBytes: 5 * 1024 ** 3 } } });
  const large = serviceFixture({ spec: { task } });
  const status = { state: TaskState.PENDING };
  const tooLarge = taskOf(large, { status });
  const running = taskOf(large, { nodeId: 'node', status: { state: TaskState.RUNNING } });
  const small = taskOf(serviceFixture(), { status });
  const stopped = taskOf(serviceFixture(), { status });
  const leader = await newLeader(runScheduler, [tooLarge], [running, small, stopped]);
  await leader.writer.write([taskDesiredStateAction(stopped.id, TaskState.SHUTDOWN)]);
  await leader.finish();
  t.deepEqual(
    [tooLarge, small, stopped].map(({ id }) => leader.store.get('task', id)?.nodeId),
    ['', 'node', ''],
  );
});

test('a new orchestrator finds the tasks of a removed service in any slice', async (t) => {
  const [early, late] = [taskOf(serviceFixture()), taskOf(serviceFixture())];
  const leader = await newLeader(runOrchestrator, [early], [late]);
  await leader.finish();
  t.is(leader.store.count('task'), 10_000);
});
