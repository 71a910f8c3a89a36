// Tests the previews and the placement of volumes, which read the scheduler's account.
import test from 'ava';
import {
  previewReboot,
  previewRemoval,
} from '../../../../manager/api/control/cluster/maintenance-preview.ts';
import { setOfTask } from '../../../../manager/model/volumes/locations/volume-set.ts';
import { evaluateNodes } from '../../../../manager/operations/local-volumes/destination.ts';
import { newReplication } from '../../../../manager/scheduling/volumes/replicated/admission.ts';
import { createAction } from '../../../../manager/store/tables.ts';
import { MIB } from '../../../../shared/docker/units.ts';
import { MaintenanceSpec } from '../../../../shared/gen/shoal/v1/maintenance.ts';
import { Node, TaskState, TaskStatus } from '../../../../shared/gen/shoal/v1/objects.ts';
import { VolumeSpec } from '../../../../shared/gen/shoal/v1/storage.ts';
import {
  clusterFixture,
  serviceFixture,
  taskOf,
  taskSpecFixture,
} from '../../../support/objects.ts';
import { sizeAction, sizedNode } from '../../../support/sizes.ts';
import { storeFixture } from '../../../support/store.ts';

/** Returns nodes with 1,000 MiB. Each number is the learned size of a service that has one task on the node. */
async function cluster(sizes: Record<string, number[]>) {
  const placed = Object.entries(sizes).flatMap(([nodeId, own]) =>
    own.map((mebibytes) => {
      const service = serviceFixture();
      const task = taskOf(service, { nodeId, status: { state: TaskState.RUNNING, healthy: true } });
      return { service, task, action: sizeAction(service.id, mebibytes * MIB) };
    }),
  );
  const nodes = Object.keys(sizes).map((id, index) => {
    const node = sizedNode(id, 1000);
    const description = {
      ...node.description,
      maintenance: {},
      storage: { replication: { freeBytes: 2 ** 40 } },
    };
    return Node.fromPartial({
      ...node,
      description,
      status: { ...node.status, address: `10.0.0.${index + 1}` },
    });
  });
  const fixture = await storeFixture({
    cluster: [clusterFixture()],
    node: nodes,
    service: placed.map(({ service }) => service),
    task: placed.map(({ task }) => task),
  });
  await fixture.writer.write(placed.map(({ action }) => action));
  return { ...fixture, nodes };
}

test('the previews of a drain and a reboot warn about memory, and block nothing', async (t) => {
  const { store, nodes } = await cluster({ a: [500], b: [700], c: [100, 600] });
  const warning =
    'the tasks of a are not expected to fit in the memory of the other nodes: without a, b would need about 1.2 GiB of its 1000 MiB. Add a node, or scale a service down';
  t.like(previewRemoval(store, [], nodes.slice(0, 1), 0), [{ obstacle: '', warning }]);
  const spec = MaintenanceSpec.fromPartial({ kind: 'reboot', nodeIds: ['a'], force: true });
  const [preview] = previewReboot(store, [], spec, 0);
  t.like(preview, { skipReason: '', obstacle: '', warning });
});

test('a drain places the largest task first, and does not warn if the tasks then fit', async (t) => {
  const { store, nodes } = await cluster({ a: [200, 700], b: [200], c: [600] });
  t.is(previewRemoval(store, [], nodes.slice(0, 1), 0)[0]?.warning, undefined);
});

test("the preview of a removal names a node's untracked data, also after its task was replaced", async (t) => {
  const { store, writer, nodes } = await cluster({ a: [], b: [] });
  const mounts = [
    { type: 'volume', source: 'uploads', target: '/uploads' },
    { type: 'bind', source: '/srv', target: '/srv' },
    { type: 'bind', source: '/var/run/docker.sock', target: '/docker.sock' },
  ];
  const web = serviceFixture({
    spec: { task: taskSpecFixture({ container: { image: 'web:1', mounts } }) },
  });
  const on = (nodeId: string, desiredState: TaskState) => ({
    ...taskOf(web),
    id: `web-on-${nodeId}`,
    nodeId,
    desiredState,
    status: TaskStatus.fromPartial({ state: TaskState.RUNNING }),
  });
  const tasks = [on('a', TaskState.SHUTDOWN), on('b', TaskState.RUNNING)];
  await writer.write([
    createAction('service', web),
    ...tasks.map((one) => createAction('task', one)),
  ]);
  t.deepEqual(previewRemoval(store, [], nodes.slice(0, 1), 0)[0]?.loss?.data, [
    { kind: 'volume', name: 'uploads' },
    { kind: 'path', name: '/srv' },
  ]);
});

test('a local volume moves to the least full node, although that has more tasks', async (t) => {
  const { store, writer } = await cluster({ a: [900], b: [400], c: [50, 50, 50] });
  const mounts = [{ type: 'volume', source: 'data', target: '/data' }];
  const db = serviceFixture({
    spec: { task: taskSpecFixture({ container: { image: 'db:1', mounts } }) },
  });
  await writer.write([createAction('service', db), sizeAction(db.id, 300 * MIB)]);
  const set = setOfTask(store, db, taskOf(db));
  const verdicts = set ? evaluateNodes(store, set, 0) : [];
  t.deepEqual(
    verdicts.map(({ node, refusal }) => refusal ?? node.id),
    ['c', 'b', 'a'],
  );
});

test('the copies of a replicated volume go to the least full nodes', async (t) => {
  const { store, random } = await cluster({ a: [900], b: [400], c: [50, 50, 50] });
  const spec = VolumeSpec.fromPartial({
    name: 'data',
    driver: 'replicated',
    requiredBytes: 2 ** 30,
  });
  t.deepEqual(newReplication(store, spec, random).copies, ['c', 'b']);
});
