import test from 'ava';
import { Learner } from '../../../../manager/autoscaler/forecast/learner.ts';
import { EMPTY_MEMORY } from '../../../../manager/autoscaler/memory.ts';
import { scaleDecisionAction, updateAction } from '../../../../manager/store/tables.ts';
import { AutoscaleSpec } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import { type Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { taskOf } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';
import { lead, readyTasks, scaledService } from '../leader-fixture.ts';

type Leader = Awaited<ReturnType<typeof lead>>;

/** Runs the leader with tasks that are exactly at their target. */
async function steady(it: Leader, tasks: readonly Task[], seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second++) {
    it.sample(tasks, { cpuCores: 0.35 });
    await it.clock.advance(1_000);
  }
}

const described = (it: Leader, id: string) =>
  it.autoscaler.describe({ services: [id], records: true, replay: true }).services[0];

/** Returns a store with a service of two tasks, whose stored model expects a load of eight tasks within a minute. */
async function beforeRise() {
  const service = scaledService({ replicas: 2 });
  const tasks = readyTasks(service, 2);
  const fixture = await storeFixture({ service: [service], task: tasks });
  const nowMs = fixture.clock.now();
  const spec = AutoscaleSpec.fromPartial({ max: 10 });
  const empty = new Learner(spec, { cores: 0.5, memoryBytes: undefined }, undefined).save();
  const minute = Math.floor(nowMs / 60_000) + 1;
  const rises = [120, 60].map((ago) => ({
    minute: minute - ago,
    minutes: 1,
    demand: 8,
    growth: 6,
  }));
  const model = { ...empty, atMs: nowMs, observedMs: 7_200_000, startMs: 45_000, level: 2, rises };
  const decision = {
    serviceId: service.id,
    serviceName: '',
    record: undefined,
    memory: EMPTY_MEMORY,
    model,
  };
  await fixture.writer.write([scaleDecisionAction(decision)]);
  return { id: service.id, tasks, fixture };
}

test('a new leader scales ahead of a rise in the stored model, and explains it', async (t) => {
  const { id, tasks, fixture } = await beforeRise();
  const it = await lead(t, [], [], { fixture });
  await steady(it, tasks, 10);
  t.is(it.replicas(id), 8);
  const shown = described(it, id);
  t.like(shown?.forecast, { active: true, expected: [{ period: 'hour', replicas: 8 }] });
  t.regex(shown?.records.at(-1)?.message ?? '', /as in the last two hours/);
  t.true(shown?.replayed.every(({ again, differs }) => again && differs.length === 0));
  t.is(it.stored(id)?.model?.rises.length, 2, 'a decision keeps the stored model');
});

for (const [title, change] of [
  ['the forecast', { forecast: false }],
  ['autoscaling', { mode: 'off' }],
] as const) {
  test(`switching ${title} off removes the model`, async (t) => {
    const { id, tasks, fixture } = await beforeRise();
    const it = await lead(t, [], [], { fixture });
    await it.change(id, (spec) => ({
      ...spec,
      autoscale: spec.autoscale && { ...spec.autoscale, ...change },
    }));
    await steady(it, tasks, 5);
    t.is(it.replicas(id), 2);
    t.is(it.stored(id)?.model, undefined);
    t.is(described(it, id)?.forecast, undefined);
  });
}

test('the leader stores the model after ten minutes, with the start time of the tasks', async (t) => {
  const service = scaledService({ replicas: 1 });
  const it = await lead(t, [service], []);
  const task = taskOf(service, { slot: 1, nodeId: 'n1', status: { state: TaskState.PENDING } });
  const report = async (status: Partial<Task['status']>) => {
    const stored = it.store.get('task', task.id) ?? task;
    const next = { ...stored, status: stored.status && { ...stored.status, ...status } };
    await it.fixture.writer.write([updateAction('task', next)]);
  };
  await it.add([task]);
  await it.clock.advance(5_000);
  await report({ state: TaskState.RUNNING, healthy: false });
  await it.clock.advance(25_000);
  await report({ healthy: true });
  // Recovering from a failed health check is not a start.
  await report({ healthy: false });
  await report({ healthy: true });
  await steady(it, [task], 590);
  t.is(it.stored(service.id)?.model, undefined);
  await steady(it, [task], 30);
  t.like(it.stored(service.id)?.model, { startMs: 30_000, observedMs: 600_000 });
});
