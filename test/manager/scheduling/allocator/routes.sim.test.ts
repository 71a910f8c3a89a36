import test from 'ava';
import { vipOf } from '../../../../manager/model/nodes/items.ts';
import { TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { SimulatedCluster } from '../../../support/leader.ts';
import { serviceFixture } from '../../../support/objects.ts';

test('a first route attaches new tasks to the ingress network, and later changes keep them', async (t) => {
  const cluster = await SimulatedCluster.start({ nodes: 1 });
  const { store } = cluster.fixture;
  const mode = { $case: 'replicated', value: { replicas: 2 } } as const;
  const id = await cluster.create(serviceFixture({ spec: { mode, update: { monitorNs: 1e7 } } }));
  const settled = async (labels: Record<string, string>) => {
    await cluster.update(id, (spec) => ({ ...spec, labels }));
    await cluster.run(2000);
    const ingress = store.byName('network', 'ingress');
    const running = [...store.tasksOfService(id)].filter(
      ({ status }) => status?.state === TaskState.RUNNING,
    );
    return {
      vip: ingress && vipOf(cluster.service(id), ingress),
      tasks: running.map((task) => task.id).sort(),
      attached: running.filter(({ networks }) => networks[0]?.networkId === ingress?.id).length,
    };
  };
  t.like(await settled({}), { vip: undefined, attached: 0 });
  const first = await settled({ 'shoal.http.host': 'a.test', 'shoal.http.port': '8080' });
  t.like(first, {
    vip: { ports: { length: 0 }, http: { ports: [8080] } },
    attached: 2,
  });
  const { tasks } = first;
  t.like(await settled({ 'shoal.http.host': 'b.test' }), { vip: { http: { ports: [80] } }, tasks });
  t.like(await settled({}), { vip: undefined, tasks });
  t.like(await settled({ 'shoal.http.host': 'c.test' }), { attached: 2, tasks });
  await cluster.stopLeading();
});
