// Checks that a node under disk pressure keeps and restarts its tasks, and receives no new ones. The real loops run over the
// in-memory store with fake hosts and a manual clock.

import test from 'ava';
import { NodeDescription, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { SimulatedCluster } from '../../../support/leader.ts';
import { serviceFixture, taskSpecFixture } from '../../../support/objects.ts';

const REASON = 'the disk of /var/lib/shoal is read-only';
const GLOBAL = { mode: { $case: 'global' as const, value: {} } };
const ONE = { mode: { $case: 'replicated' as const, value: { replicas: 1 } } };
const THREE = { mode: { $case: 'replicated' as const, value: { replicas: 3 } } };

function setPressure(cluster: SimulatedCluster, nodeId: string, diskPressure?: string) {
  return cluster.changeNode(nodeId, (node) => ({
    ...node,
    description: NodeDescription.fromPartial({ ...node.description, diskPressure }),
  }));
}

async function start(spec: typeof GLOBAL | typeof THREE) {
  const cluster = await SimulatedCluster.start();
  const id = await cluster.create(serviceFixture({ spec }));
  await cluster.until(() => cluster.serving(id).length === 3);
  const task = taskSpecFixture({ container: { image: 'web:2' } });
  return {
    cluster,
    id,
    first: cluster.nodes[0]?.id ?? '',
    update: () => cluster.update(id, (old) => ({ ...old, task })),
    images: () =>
      cluster
        .serving(id)
        .map((each) => each.spec?.container?.image)
        .sort(),
    completion: () => cluster.until(() => cluster.service(id).updateStatus?.state === 'completed'),
  };
}

test('running tasks stay, and an update places their replacements on other nodes', async (t) => {
  const { cluster, id, first, update, completion } = await start(THREE);
  const onFirst = () => cluster.serving(id).filter(({ nodeId }) => nodeId === first).length;
  await setPressure(cluster, first, REASON);
  await cluster.run(10_000);
  t.is(onFirst(), 1);
  await update();
  await completion();
  t.deepEqual([onFirst(), cluster.serving(id).length], [0, 3]);
  await cluster.stopLeading();
});

test('an update stops no task while all nodes are under pressure', async (t) => {
  const { cluster, id, first, update, images, completion } = await start(THREE);
  for (const node of cluster.nodes) await setPressure(cluster, node.id, REASON);
  await update();
  await cluster.run(10_000);
  t.deepEqual(images(), ['web:1', 'web:1', 'web:1']);
  t.regex(cluster.service(id).updateStatus?.message ?? '', /waiting for node .*: disk pressure: /);
  await setPressure(cluster, first);
  await completion();
  t.deepEqual(images(), ['web:2', 'web:2', 'web:2']);
  await cluster.stopLeading();
});

test('an update of a global service replaces the task on a node under pressure last', async (t) => {
  const { cluster, first, update, images, completion } = await start(GLOBAL);
  await setPressure(cluster, first, REASON);
  await update();
  await cluster.until(() => images().join() === 'web:1,web:2,web:2');
  await cluster.run(10_000);
  t.deepEqual(images(), ['web:1', 'web:2', 'web:2']);
  await setPressure(cluster, first);
  await completion();
  t.deepEqual(images(), ['web:2', 'web:2', 'web:2']);
  await cluster.stopLeading();
});

const DATA = { type: 'volume', source: 'data', target: '/data' };

for (const [title, spec, mounts, isAlone, stays] of [
  ['with a volume restarts beside it', ONE, [DATA], false, true],
  ['with its own copy of a volume restarts beside it', THREE, [DATA], false, true],
  ['without data restarts on another node', THREE, [], false, false],
  ['without data restarts in place if no other node accepts it', THREE, [], true, true],
  ['of a global service restarts in place', GLOBAL, [], false, true],
] as const) {
  test(`under disk pressure, a task ${title}`, async (t) => {
    const crashed = new Set<string>();
    const end = { state: TaskState.FAILED, afterMs: 1 };
    const cluster = await SimulatedCluster.start({
      behaviour: ({ id }) => (crashed.has(id) ? { end } : {}),
    });
    const task = { container: { image: 'web:1', mounts: [...mounts] } };
    const id = await cluster.create(serviceFixture({ spec: { ...spec, task } }));
    const replicas = spec === ONE ? 1 : 3;
    await cluster.until(() => cluster.serving(id).length === replicas);
    const [old] = cluster.serving(id);
    if (old === undefined) throw new Error('the task is missing');
    for (const node of cluster.nodes)
      if (isAlone || node.id === old.nodeId) await setPressure(cluster, node.id, REASON);
    crashed.add(old.id);
    await cluster.run(20_000);
    const serving = cluster.serving(id).filter((one) => one.id !== old.id);
    t.deepEqual(
      [serving.length, serving.some((one) => one.nodeId === old.nodeId)],
      [replicas, stays],
    );
    await cluster.stopLeading();
  });
}
