// Checks that the orchestrator follows the availability rule and keeps the last working copy. The real loops run over
// the in-memory store with fake hosts and a manual clock.

import test, { type ExecutionContext } from 'ava';
import { explainService } from '../../../manager/api/control/services/explain-service.ts';
import { updateAction } from '../../../manager/store/tables.ts';
import { NodeMaintenance } from '../../../shared/gen/shoal/v1/maintenance.ts';
import {
  NodeAvailability,
  NodeDescription,
  NodeSpec,
  OverlayReach,
  TaskSpec,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { SimulatedCluster } from '../../support/leader.ts';
import { database, mounting, replicas, type Spec } from './support.ts';

const REJECTS = { end: { state: TaskState.REJECTED, afterMs: 0 } };
/** The members of a clustered database, which can start on another node because they copy the data from each other. */
const WITH_BIND = { ...mounting('bind', '/srv/db'), labels: { 'shoal.place-volume': 'prefer' } };
const PUBLISHED: Spec = {
  ...replicas(1),
  task: { container: { image: 'web:1' } },
  endpoint: {
    ports: [{ protocol: 'tcp', targetPort: 80, publishedPort: 80, publishMode: 'ingress' }],
  },
};

async function running(t: ExecutionContext, spec: Spec, nodes = 4) {
  const cluster = await SimulatedCluster.start({ nodes });
  t.teardown(() => cluster.stopLeading());
  const service = database(spec);
  const id = await cluster.create(service);
  const ready = () => cluster.serving(id).filter(({ status }) => status?.healthy);
  const count = service.spec?.mode?.$case === 'replicated' ? service.spec.mode.value.replicas : 0;
  await cluster.until(() => ready().length === count);
  const tasks = ready();
  const drain = (nodeId = '', more: Partial<NodeSpec> = {}) =>
    cluster.changeNode(nodeId, (node) => ({
      ...node,
      spec: NodeSpec.fromPartial({
        availability: NodeAvailability.DRAIN,
        drainUntilMs: cluster.nowMs + 2_000,
        ...more,
      }),
    }));
  /** Takes the third member down, and keeps its replacements from becoming ready. */
  const breakThird = async () => {
    cluster.behaviour = ({ slot }) => (slot === 3 ? { readyMs: 3_600_000 } : {});
    await cluster.down(tasks[2]?.nodeId ?? '');
    await cluster.run(200);
  };
  const inPhase = (nodeId = '', phase = '', pinnedServiceIds: string[] = []) =>
    cluster.changeNode(nodeId, (node) => ({
      ...node,
      maintenance: NodeMaintenance.fromPartial({ phase, pinnedServiceIds }),
    }));
  const isServing = (at: number) => ready().some((task) => task.id === tasks[at]?.id);
  return { cluster, id, tasks, ready, drain, breakThird, inPhase, isServing };
}

test('a drain outlasts its deadline while another member is down, until it allows downtime', async (t) => {
  const { cluster, id, tasks, drain, breakThird, isServing } = await running(t, WITH_BIND);
  await breakThird();
  await drain(tasks[0]?.nodeId);
  await cluster.run(4_000);
  t.true(isServing(0));
  t.regex(cluster.service(id).moveProblem ?? '', /would have 1 of 3 .*--allow-downtime/);
  const explained = explainService(cluster.fixture, id).tasks.find(
    ({ taskId }) => taskId === tasks[0]?.id,
  );
  t.is(explained?.reason, cluster.service(id).moveProblem);
  await drain(tasks[0]?.nodeId, { allowDowntime: true });
  await cluster.run(500);
  t.false(isServing(0));
  t.is(cluster.service(id).moveProblem, undefined);
});

test('a drain that a restarting member delays shows why, and can be overridden before its deadline', async (t) => {
  const { cluster, id, tasks, drain, breakThird, isServing } = await running(t, {
    ...WITH_BIND,
    update: { parallelism: 1 },
  });
  await breakThird();
  const drainUntilMs = cluster.nowMs + 600_000;
  await drain(tasks[0]?.nodeId, { drainUntilMs });
  await cluster.run(200);
  t.regex(cluster.service(id).moveProblem ?? '', /db.3 is unavailable/);
  await drain(tasks[0]?.nodeId, { drainUntilMs, allowDowntime: true });
  await cluster.run(200);
  t.false(isServing(0));
});

test('members leave two drained nodes one at a time, and never run twice', async (t) => {
  const { cluster, id, tasks, ready, drain, isServing } = await running(t, WITH_BIND, 5);
  cluster.behaviour = () => ({ readyMs: 500, stopMs: 300 });
  cluster.onStep = () => {
    const slots = cluster.running(id).map(({ slot }) => slot);
    t.true(ready().length >= 2 && new Set(slots).size === slots.length);
  };
  for (const { nodeId } of tasks.slice(0, 2)) await drain(nodeId);
  await cluster.until(() => !isServing(0) && !isServing(1) && ready().length === 3);
});

test('an update waits for a missing member, says why, and can be overridden', async (t) => {
  const { cluster, id, breakThird, isServing } = await running(t, {
    ...WITH_BIND,
    update: { parallelism: 1, monitorNs: 1e6 },
  });
  await breakThird();
  await cluster.update(id, (spec) => ({
    ...spec,
    task: TaskSpec.fromPartial({ ...spec.task, forceUpdate: 1 }),
  }));
  await cluster.run(32_000);
  t.true(isServing(0) && isServing(1));
  const service = cluster.service(id);
  t.regex(
    service.updateStatus?.message ?? '',
    /waiting for more ready replicas.*rollout resume db --allow-downtime/,
  );
  await cluster.fixture.writer.write([
    updateAction('service', { ...service, downtimeSpecVersion: service.specVersion }),
  ]);
  await cluster.until(() => cluster.service(id).updateStatus?.state === 'completed');
});

test('an update of healthy members that open no port reports no missing replica', async (t) => {
  const update = { parallelism: 1, monitorNs: 1e6 };
  const { cluster, id, ready } = await running(t, { ...WITH_BIND, update });
  cluster.behaviour = () => ({ silentMs: 1_500 });
  await cluster.update(id, (spec) => ({
    ...spec,
    task: TaskSpec.fromPartial({ ...spec.task, forceUpdate: 1 }),
  }));
  cluster.onStep = () => {
    t.true(ready().length >= 2);
    t.notRegex(cluster.service(id).updateStatus?.message ?? '', /allow-downtime/);
  };
  await cluster.until(() => cluster.service(id).updateStatus?.state === 'completed');
});

test('a task stays on an unreachable node while its replacements are rejected', async (t) => {
  const { cluster, id, tasks, ready, isServing } = await running(t, PUBLISHED, 2);
  cluster.behaviour = ({ id: taskId }) => (taskId === tasks[0]?.id ? {} : REJECTS);
  await cluster.changeNode(tasks[0]?.nodeId ?? '', (node) => ({
    ...node,
    description: NodeDescription.fromPartial({
      ...node.description,
      overlayReach: OverlayReach.UNREACHABLE,
    }),
  }));
  await cluster.run(3_000);
  t.true(isServing(0));
  t.true(cluster.tasks(id).some(({ status }) => status?.state === TaskState.REJECTED));
  cluster.behaviour = () => ({});
  await cluster.until(() => !isServing(0) && ready().length === 1);
});

test('a task with data waits for its replacement only until the deadline of a drain', async (t) => {
  const { cluster, tasks, drain, isServing } = await running(t, { ...WITH_BIND, ...replicas(1) });
  cluster.behaviour = ({ id }) => (id === tasks[0]?.id ? {} : REJECTS);
  await drain(tasks[0]?.nodeId);
  await cluster.run(1_900);
  t.true(isServing(0));
  await cluster.run(200);
  t.false(isServing(0));
});

test('a drain stops a task at once if its replacement has to wait for the same node', async (t) => {
  const spec = {
    ...replicas(2),
    ...mounting('volume', 'data'),
    labels: { 'shoal.place-volume': 'require' },
  };
  const { cluster, tasks, drain, isServing } = await running(t, spec);
  await drain(tasks[0]?.nodeId);
  await cluster.run(100);
  t.false(isServing(0));
});

test('a prepared replacement is discarded when the drain is cancelled', async (t) => {
  const { cluster, id, tasks, drain, breakThird } = await running(t, WITH_BIND);
  await breakThird();
  await drain(tasks[0]?.nodeId);
  const ofSlot = () => cluster.tasks(id).filter(({ slot }) => slot === 1);
  await cluster.until(() => ofSlot().some(({ status }) => status?.state === TaskState.READY));
  await drain(tasks[0]?.nodeId, { availability: NodeAvailability.ACTIVE });
  await cluster.run(500);
  t.deepEqual(
    ofSlot()
      .filter(({ status }) => (status?.state ?? 0) <= TaskState.RUNNING)
      .map((task) => task.id),
    [tasks[0]?.id],
  );
});

test('a task with a read-only bind moves for a reboot', async (t) => {
  const spec = { ...replicas(1), ...mounting('bind', '/etc/localtime', true) };
  const { cluster, tasks, ready, inPhase } = await running(t, spec);
  await inPhase(tasks[0]?.nodeId, 'moving');
  await cluster.run(500);
  t.deepEqual(
    ready().map(({ nodeId }) => nodeId === tasks[0]?.nodeId),
    [false],
  );
});

for (const [what, spec, expected] of [
  ['without data fails over', PUBLISHED, 1],
  ['with data waits', { ...WITH_BIND, ...replicas(1) }, 0],
] as const) {
  test(`a task ${what} if its node does not return from a reboot`, async (t) => {
    const { cluster, id, tasks, ready, inPhase } = await running(t, spec);
    await inPhase(tasks[0]?.nodeId, 'rebooting', [id]);
    await cluster.run(500);
    t.is(ready().length, 0);
    await cluster.down(tasks[0]?.nodeId ?? '');
    await cluster.run(500);
    t.is(ready().length, expected);
  });
}
