import test from 'ava';
import { lead, readyTasks, scaledService } from './leader-fixture.ts';

test("a task's activity comes from its last samples, and is unknown without recent ones", async (t) => {
  const service = scaledService({ replicas: 1, autoscale: { mode: 'recommend' } });
  const tasks = readyTasks(service, 1);
  const { autoscaler, clock, sample } = await lead(t, [service], tasks);
  const activities = () => tasks.map((task) => autoscaler.activityOf(task));
  t.deepEqual(activities(), [undefined]);
  for (const cpuCores of [1, 1, 0.25, 0.25, 0.25, 0.25]) {
    await clock.advance(1_000);
    sample(tasks, { cpuCores, openConnections: cpuCores * 8 });
  }
  t.deepEqual(activities(), [{ cpuCores: 0.25, connections: 2 }]);
  await clock.advance(5_000);
  t.deepEqual(activities(), [undefined]);
});
