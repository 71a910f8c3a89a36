// Checks that a replacement task is placed on the node that has its slot's local volumes.
import test from 'ava';
import { stepVolumeMove } from '../../../../manager/api/control/volumes/volume-move.ts';
import {
  NodeAvailability,
  type Service,
  type Task,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { isWanted } from '../../../../shared/model/service/task-state.ts';
import { SimulatedCluster } from '../../../support/leader.ts';
import { serviceFixture, taskSpecFixture } from '../../../support/objects.ts';

const GIB = 1024 ** 3;
const spec = (forceUpdate: number, driverOptions = {}) =>
  taskSpecFixture({
    forceUpdate,
    container: {
      image: 'db:1',
      mounts: [{ type: 'volume', source: 'data', target: '/data', volume: { driverOptions } }],
    },
    // No node fits two of these tasks.
    resources: { reservations: { memoryBytes: 5 * GIB } },
  });

async function withDatabase(replicas: number, rule?: string, driverOptions = {}) {
  const cluster = await SimulatedCluster.start({ nodes: 4 });
  const service: Service = serviceFixture({
    spec: {
      name: 'db',
      labels: rule === undefined ? {} : { 'shoal.place-volume': rule },
      mode: { $case: 'replicated', value: { replicas } },
      task: spec(0, driverOptions),
    },
  });
  await cluster.create(service);
  await cluster.run(1000);
  const where = () =>
    cluster.serving(service.id).map(({ slot, nodeId }) => `${slot} ${nodeId.slice(-1)}`);
  return {
    cluster,
    id: service.id,
    where,
    update: () => cluster.update(service.id, (now) => ({ ...now, task: spec(1, driverOptions) })),
  };
}

test('after updates and failures, tasks return to the node that has their volume', async (t) => {
  const failing = new Set<string>();
  const { cluster, id, where, update } = await withDatabase(2);
  const before = where();
  t.is(before.length, 2);
  await update();
  await cluster.run(30_000);
  t.deepEqual(where(), before);
  const [first] = cluster.serving(id) as [Task];
  failing.add(first.id);
  cluster.behaviour = (task) =>
    failing.has(task.id) ? { end: { afterMs: 10, state: TaskState.FAILED } } : {};
  await cluster.run(10_000);
  t.deepEqual(where(), before);
  t.false(cluster.serving(id).some((task) => task.id === first.id));
  await cluster.stopLeading();
});

test('a task waits for the lost host of its volume unless the service has chosen to fail over', async (t) => {
  for (const [rule, expected] of [
    ['prefer', 1],
    [undefined, 0],
    ['require', 0],
  ] as const) {
    const { cluster, id, where } = await withDatabase(1, rule);
    const before = where();
    const nodeId = cluster.serving(id)[0]?.nodeId ?? '';
    await cluster.down(nodeId);
    await cluster.run(5000);
    t.is(where().length, expected);
    const waiting = cluster
      .tasks(id)
      .filter((task) => isWanted(task.desiredState) && task.nodeId === '');
    for (const task of waiting)
      t.regex(task.status?.err ?? '', /volume data is on \S+, which is down: wait for the node/);
    await cluster.up(nodeId);
    await cluster.run(5000);
    if (rule !== 'prefer') t.deepEqual(where(), before);
    await cluster.stopLeading();
  }
});

test('replicas with the policy prefer leave their copy on a drained node, and remote volumes do not pin tasks', async (t) => {
  const { cluster, id, where } = await withDatabase(2, 'prefer');
  const before = where();
  const nodeId = cluster.serving(id)[0]?.nodeId ?? '';
  cluster.behaviour = () => ({ stopMs: 3000 });
  await cluster.changeNode(nodeId, (node) => ({
    ...node,
    spec: { name: '', labels: {}, role: 0, availability: NodeAvailability.DRAIN },
  }));
  await cluster.run(1000);
  const next = cluster.tasks(id).find((task) => task.slot === 1 && isWanted(task.desiredState));
  t.not(next?.nodeId, '', 'nothing is to be waited for there');
  await cluster.run(5000);
  t.is(where().length, 2);
  t.notDeepEqual(where(), before);
  await cluster.stopLeading();
  const remote = await withDatabase(1, undefined, { type: 'nfs', device: ':/data' });
  await remote.update();
  await remote.cluster.run(10_000);
  t.is(remote.cluster.serving(remote.id)[0]?.volumeNodeId, undefined);
  await remote.cluster.stopLeading();
});

test('tasks wait while their volume is copied, then start on the new node', async (t) => {
  const { cluster, id, where } = await withDatabase(1, 'require');
  const [{ nodeId: from = '', slot = 0 } = {}] = cluster.serving(id);
  const to = cluster.nodes.find((node) => node.id !== from)?.id ?? '';
  const act = (step: 'hold' | 'place', fromNodeId: string, toNodeId: string) => {
    const move = { volume: 'data', fromNodeId, toNodeId, untilMs: 0 };
    return stepVolumeMove(cluster.fixture, id, step, move);
  };
  await act('hold', from, to);
  await cluster.run(30_000);
  t.deepEqual(where(), []);
  const [waiting] = cluster.tasks(id).filter((task) => isWanted(task.desiredState));
  t.regex(waiting?.status?.err ?? '', /^volume data is being moved to /);
  await act('place', from, to);
  await cluster.run(5000);
  t.deepEqual(where(), [`${slot} ${to.slice(-1)}`]);

  // The next hold is never renewed, so it expires.
  await act('hold', to, from);
  await cluster.run(50_000);
  t.deepEqual(where(), []);
  await cluster.run(20_000);
  t.deepEqual(where(), [`${slot} ${to.slice(-1)}`]);
  await cluster.stopLeading();
});
