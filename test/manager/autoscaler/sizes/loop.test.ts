import test, { type ExecutionContext } from 'ava';
import { removeAction } from '../../../../manager/store/tables.ts';
import { MIB } from '../../../../shared/docker/units.ts';
import type { Service } from '../../../../shared/gen/shoal/v1/objects.ts';
import { serviceFixture } from '../../../support/objects.ts';
import { sizedNode } from '../../../support/sizes.ts';
import { type StoreFixture, storeFixture } from '../../../support/store.ts';
import { lead, readyTasks, scaledService } from '../leader-fixture.ts';

const MINUTE = 60_000;

async function measuring(t: ExecutionContext, service: Service, earlier?: StoreFixture) {
  const tasks = ['n1', 'n2'].flatMap((id) => readyTasks(service, 1, id));
  const node = ['n1', 'n2', 'other'].map((id) => sizedNode(id, 1000));
  const fixture = earlier ?? (await storeFixture({ node, service: [service], task: tasks }));
  const it = await lead(t, [], [], { fixture });
  return {
    ...it,
    tasks,
    size: () => (it.stored(service.id)?.size?.peakBytes ?? 0) / MIB,
    async report(nodeId: string, mebibytes: number, waitMs = 1_000) {
      const bytes = mebibytes * MIB;
      const use = {
        serviceId: service.id,
        typicalBytes: bytes,
        peakBytes: bytes,
        observedMs: 2 * 86_400_000,
        isReset: false,
      };
      const samples = { samples: [], knocks: [], memory: { services: [use] } };
      it.autoscaler.report({ nodes: [{ nodeId, ageMs: 0, samples }] });
      await it.clock.advance(waitMs);
    },
  };
}

test('a day of noisy reports causes one write, and the size is deleted with its service', async (t) => {
  const service = serviceFixture();
  const it = await measuring(t, service);
  for (let i = 0; i < 288; i++) await it.report('n1', 100 + (i % 15), 5 * MINUTE);
  t.deepEqual([it.size(), it.writes.length], [100, 1]);
  t.deepEqual(it.stored(service.id)?.records, []);
  await it.writer.write([removeAction('service', service.id)]);
  await it.clock.advance(1_000);
  t.is(it.stored(service.id), undefined);
});

test('a new leader keeps a size until every node has had time to report', async (t) => {
  const service = serviceFixture();
  const first = await measuring(t, service);
  await first.report('n2', 400, 120 * MINUTE);
  await first.end();
  const second = await measuring(t, service, first.fixture);
  await second.report('n1', 100, 5 * MINUTE);
  t.deepEqual([second.size(), second.writes.length], [400, 0]);
  await second.report('n2', 120, 2 * MINUTE);
  await second.report('n1', 100);
  t.is(second.size(), 120);
});

test('a node is trusted only about its own services, and up to its own size', async (t) => {
  const it = await measuring(t, serviceFixture());
  await it.report('other', 500);
  await it.report('n1', -5);
  t.is(it.size(), 0);
  await it.report('n1', 1e6);
  t.is(it.size(), 1000);
});

test("an autoscaled service's size follows its samples, and sizes and decisions keep each other", async (t) => {
  const service = scaledService({ replicas: 12 });
  const it = await measuring(t, service);
  await it.clock.advance(1_000);
  const { records, memory, setReplicas } = it.stored(service.id) ?? {};
  t.is(setReplicas, 10);
  it.sample(it.tasks, { sizeBytes: 80 * MIB });
  await it.clock.advance(10);
  t.like(it.stored(service.id), { records, memory, setReplicas, size: { peakBytes: 80 * MIB } });
  await it.change(service.id, (spec) => ({ ...spec, autoscale: undefined }));
  await it.clock.advance(1_000);
  t.deepEqual([it.stored(service.id)?.records.at(-1)?.reason, it.size()], ['off', 80]);
});
