// Checks that a step of the leader's wall clock neither shortens nor extends the orchestrator's waits. The real loops
// run over the in-memory store with fake hosts and a manual clock.
import test, { type ExecutionContext } from 'ava';
import { TaskState, UpdateConfig } from '../../../../shared/gen/shoal/v1/objects.ts';
import { SimulatedCluster } from '../../../support/leader.ts';
import { serviceFixture, taskSpecFixture } from '../../../support/objects.ts';

const HOUR_MS = 3_600_000;
const SECOND_NS = 1e9;
const taskOf = (image: string) =>
  taskSpecFixture({ container: { image }, restart: { condition: 'any', delayNs: 3 * SECOND_NS } });

async function setUp(t: ExecutionContext, replicas: number) {
  const cluster = await SimulatedCluster.start();
  t.teardown(() => cluster.stopLeading());
  const id = await cluster.create(
    serviceFixture({
      spec: {
        mode: { $case: 'replicated', value: { replicas } },
        task: taskOf('web:1'),
        labels: { 'shoal.update-deadline': '3s' },
        update: UpdateConfig.fromPartial({ parallelism: 1, monitorNs: 3 * SECOND_NS }),
      },
    }),
  );
  await cluster.until(() => cluster.serving(id).length === replicas);
  return {
    cluster,
    id,
    state: () => cluster.service(id).updateStatus?.state,
    update: () => cluster.update(id, (spec) => ({ ...spec, task: taskOf('web:2') })),
    /** Steps the clock one second into a wait of three seconds. Returns `isOver()` before and after the wait's end. */
    async stepDuring(byMs: number, isOver: () => boolean) {
      await cluster.run(1_000);
      cluster.fixture.clock.step(byMs);
      await cluster.run(1_500);
      const isEarly = isOver();
      await cluster.run(1_000);
      return [isEarly, isOver()];
    },
  };
}

for (const hours of [5, -5]) {
  const byMs = hours * HOUR_MS;

  test(`a step of ${hours} hours does not change the monitor period of an update`, async (t) => {
    const { state, update, stepDuring } = await setUp(t, 1);
    await update();
    t.deepEqual(await stepDuring(byMs, () => state() === 'completed'), [false, true]);
  });

  test(`a step of ${hours} hours does not shorten or suspend the deadline of an update`, async (t) => {
    const { cluster, state, update, stepDuring } = await setUp(t, 1);
    cluster.behaviour = () => ({ startMs: 60_000 });
    await update();
    const [isEarly] = await stepDuring(byMs, () => state() === 'paused');
    await cluster.run(1_000);
    t.deepEqual([isEarly, state()], [false, 'paused']);
  });

  test(`a step of ${hours} hours does not change a restart delay`, async (t) => {
    const { cluster, id, update, stepDuring } = await setUp(t, 1);
    cluster.behaviour = () => ({ end: { state: TaskState.FAILED, afterMs: 50 } });
    await update();
    await cluster.until(() => cluster.tasks(id).some((task) => task.startNotBeforeMs > 0));
    cluster.behaviour = () => ({});
    t.deepEqual(await stepDuring(byMs, () => cluster.serving(id).length === 1), [false, true]);
  });

  test(`an update detects a task that is created and fails after a step of ${hours} hours`, async (t) => {
    const { cluster, state, update } = await setUp(t, 2);
    await update();
    await cluster.run(1_000);
    cluster.fixture.clock.step(byMs);
    cluster.behaviour = ({ slot }) =>
      slot === 2 ? { end: { state: TaskState.FAILED, afterMs: 50 } } : {};
    await cluster.until(() => state() !== 'updating', 10_000);
    t.is(state(), 'paused');
  });

  test(`the deadline of an update restarts with a leader whose clock differs by ${hours} hours`, async (t) => {
    const { cluster, state, update, stepDuring } = await setUp(t, 1);
    cluster.behaviour = () => ({ startMs: 24 * HOUR_MS });
    await update();
    await cluster.run(500);
    await cluster.stopLeading();
    cluster.fixture.clock.step(byMs);
    cluster.lead();
    t.deepEqual(await stepDuring(0, () => state() === 'paused'), [false, true]);
  });
}
