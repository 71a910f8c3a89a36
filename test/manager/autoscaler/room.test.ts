import test, { type ExecutionContext } from 'ava';
import { overloaded } from '../../../manager/problems/overload.ts';
import { createAction } from '../../../manager/store/tables.ts';
import { MIB } from '../../../shared/docker/units.ts';
import type { Service } from '../../../shared/gen/shoal/v1/objects.ts';
import { sizeAction, sizedNode, startScheduler } from '../../support/sizes.ts';
import { storeFixture } from '../../support/store.ts';
import { INGRESS, lead, PUBLISHED, readyTasks, scaledService } from './leader-fixture.ts';

/** Each task is expected to use 100 MiB. No orchestrator runs, so the services keep their first tasks. */
async function onNode(t: ExecutionContext, mebibytes: number, services: Service[], each = 2) {
  const tasks = services.flatMap((service) => readyTasks(service, each));
  const fixture = await storeFixture({
    node: [sizedNode('n1', mebibytes)],
    service: services,
    task: tasks,
  });
  await fixture.writer.write(services.map(({ id }) => sizeAction(id, 100 * MIB)));
  const account = startScheduler(t, fixture);
  const start = async () => {
    const it = await lead(t, [], [], { fixture, account });
    const load = async (cpuCores: number, seconds: number) => {
      for (let second = 0; second < seconds; second++) {
        it.sample(tasks, { cpuCores });
        await it.clock.advance(1_000);
      }
    };
    return { ...it, load, shortage: () => it.stored(services[0]?.id ?? '')?.memory?.shortage };
  };
  return { ...(await start()), restart: start };
}

test('the autoscaler adds only the tasks that have room, and the others once a node has joined', async (t) => {
  const service = scaledService({ replicas: 2 });
  const it = await onNode(t, 350, [service]);
  await it.load(0.7, 10);
  t.is(it.replicas(service.id), 3);
  t.like(it.shortage(), { tasks: 1, obstacle: '1 node: insufficient memory (needs 100 MiB)' });
  t.regex(
    it.stored(service.id)?.records.find(({ to }) => to === 3)?.message ?? '',
    /^scaled to 3, because no node has room/,
  );
  const { replayed } =
    it.autoscaler.describe({ services: [service.id], records: true, replay: true, history: false })
      .services[0] ?? {};
  t.deepEqual(
    replayed?.flatMap(({ differs }) => differs),
    [],
  );
  await it.writer.write([createAction('node', sizedNode('n2', 350))]);
  await it.load(0.7, 2);
  t.deepEqual([it.replicas(service.id), it.shortage()], [4, undefined]);
});

test('two services do not get the same room in one round', async (t) => {
  const services = [0, 1].map(() => scaledService({ replicas: 2 }));
  const it = await onNode(t, 600, services);
  const total = () => services.reduce((sum, { id }) => sum + it.replicas(id), 0);
  for (let second = 0; second < 5 && total() === 4; second++) await it.load(0.7, 1);
  t.is(total(), 6);
});

test('the minimum and the first task are added without room', async (t) => {
  const withMinimum = scaledService({ replicas: 1, autoscale: { min: 3 } });
  const asleep = scaledService({
    replicas: 0,
    autoscale: { min: 0, metrics: [{ kind: { $case: 'requests', value: { perReplica: 10 } } }] },
    endpoint: PUBLISHED,
  });
  const it = await onNode(t, 50, [withMinimum, asleep], 0);
  await it.writer.write([createAction('network', INGRESS)]);
  it.knock(asleep.id);
  await it.clock.advance(2_000);
  t.deepEqual(
    [it.replicas(withMinimum.id), it.replicas(asleep.id), it.shortage()],
    [3, 1, undefined],
  );
});

test('a recommendation ignores the room, and records no shortage', async (t) => {
  const service = scaledService({ replicas: 2, autoscale: { mode: 'recommend' } });
  const it = await onNode(t, 200, [service]);
  await it.load(0.7, 10);
  t.deepEqual([it.stored(service.id)?.records.at(-1)?.to, it.shortage()], [4, undefined]);
});

test('a shortage outlasts a dip in the load and a change of the leader, and ends with the load', async (t) => {
  const service = scaledService({ replicas: 2 });
  const first = await onNode(t, 200, [service]);
  await first.load(0.7, 10);
  const sinceMs = first.shortage()?.sinceMs;
  t.truthy(sinceMs);
  await first.load(0, 10);
  await first.load(0.9, 20);
  await first.end();
  const second = await first.restart();
  await second.clock.advance(20_000);
  await second.load(0.7, 5);
  t.is(second.shortage()?.sinceMs, sinceMs);
  await second.load(0.1, 90);
  t.is(second.shortage(), undefined);
});

test('a shortage is a problem even if no target is missed', async (t) => {
  const service = scaledService({ replicas: 2 });
  const it = await onNode(t, 200, [service]);
  await it.load(0.7, 5);
  const stored = it.stored(service.id);
  const { cause, remedy } = overloaded(
    stored?.memory && { ...stored, memory: { ...stored.memory, overload: undefined } },
    service,
  );
  t.is(
    cause,
    'its load calls for more tasks, and no node has room for another task: 1 node: insufficient memory (needs 100 MiB)',
  );
  t.regex(remedy ?? '', /^add a node/);
});
