// Checks when the nodes hold the connections to a service. The real loops run over the in-memory store. After each
// commit, the tests record what a caller of the service's VIP would get from the items that the dispatcher has sent.

import test, { type ExecutionContext } from 'ava';
import { endpointOf } from '../../../../manager/model/nodes/items.ts';
import { MAX_GAP_MS } from '../../../../manager/model/routes/planned-gap.ts';
import { AssignmentIndex } from '../../../../manager/nodes/dispatcher/assignments.ts';
import { createAction, taskStatusAction, updateAction } from '../../../../manager/store/tables.ts';
import type { ServiceVip } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import {
  NodeAvailability,
  NodeSpec,
  Release,
  ServiceSpec,
  type Task,
  TaskState,
  TaskStatus,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { LIFECYCLE_LABEL } from '../../../../shared/labels/names.ts';
import { awaitsRestart } from '../../../../shared/model/service/restart-policy.ts';
import { isWanted } from '../../../../shared/model/service/task-state.ts';
import { keyOf } from '../../../../shared/topics/keys.ts';
import { SimulatedCluster } from '../../../support/leader.ts';
import { networkFixture, serviceFixture } from '../../../support/objects.ts';
import { silent } from '../../nodes/dispatcher/full-assignments.ts';

type Fields = NonNullable<Parameters<typeof ServiceSpec.fromPartial>[0]>;

const { FAILED, READY, SHUTDOWN, STARTING } = TaskState;
const COMPOSE = { labels: { [LIFECYCLE_LABEL]: 'compose' } };
const NEVER = Number.POSITIVE_INFINITY;
const NETWORK = 'backend';
const DELAYED = ['served', 'held', 'served'];
const replicas = (count: number): Fields => ({
  mode: { $case: 'replicated', value: { replicas: count } },
});

function specOf(image: string, fields: Fields): ServiceSpec {
  return ServiceSpec.fromPartial({
    name: 'db',
    ...replicas(1),
    update: { order: 'stop-first' },
    ...fields,
    task: { container: { image }, networks: [{ target: NETWORK }] },
  });
}

async function start(t: ExecutionContext, fields: Fields = {}, nodes = 2) {
  const cluster = await SimulatedCluster.start({ nodes });
  t.teardown(() => cluster.stopLeading());
  const { store, writer } = cluster.fixture;
  await writer.write([createAction('network', networkFixture({ id: NETWORK }))]);
  const id = await cluster.create(serviceFixture({ spec: specOf('db:1', fields) }));
  const key = keyOf.vip(NETWORK, id);
  const sent: { vip?: ServiceVip | undefined; isOutdated: boolean } = { isOutdated: true };
  const index = new AssignmentIndex(store, {
    ...silent,
    touchTopic: (_, touched) => {
      sent.isOutdated ||= touched === key;
    },
  });
  const seen: string[] = [];
  store.onCommit((batch) => {
    index.apply(batch);
    const item = sent.isOutdated ? index.sharedItem(key) : undefined;
    if (item?.$case === 'vip') sent.vip = item.value;
    sent.isOutdated = false;
    const isReady = ({ id: taskId }: Task) => {
      const endpoint = index.sharedItem(keyOf.endpoint(NETWORK, taskId));
      return endpoint?.$case === 'endpoint' && endpoint.value.ready;
    };
    const now = cluster.tasks(id).some(isReady) ? 'served' : sent.vip?.hold ? 'held' : 'refused';
    if (seen.at(-1) !== now) seen.push(now);
  });
  await cluster.run(1_000);
  t.deepEqual(seen.splice(0, 1), ['refused'], 'a service that has had no task refuses');
  const current = () => cluster.tasks(id).find((task) => isWanted(task.desiredState)) as Task;
  const report = (status: Partial<TaskStatus>) =>
    writer.write([
      taskStatusAction(current().id, TaskStatus.fromPartial({ atMs: cluster.nowMs, ...status })),
    ]);
  const endRun = (state: TaskState) => {
    const statuses = [TaskStatus.fromPartial({ state, atMs: cluster.nowMs })];
    return report({ state: READY, restarts: 1, exits: { statuses } });
  };
  const update = (next = fields) => cluster.update(id, () => specOf('db:2', next));
  const drain = () =>
    cluster.changeNode(current().nodeId, (node) => ({
      ...node,
      spec: NodeSpec.fromPartial({ ...node.spec, availability: NodeAvailability.DRAIN }),
    }));
  return { cluster, id, seen, sent, current, report, endRun, update, drain };
}

for (const [name, fields] of [
  ['one replica', {}],
  ['a Compose service', COMPOSE],
  ['a global service', { mode: { $case: 'global', value: {} } }],
  ['all replicas at once', { ...replicas(3), update: { order: 'stop-first', parallelism: 3 } }],
] satisfies [string, Fields][]) {
  test(`an update of ${name} holds from the stop until a new task is ready`, async (t) => {
    const { cluster, seen, sent, update } = await start(t, fields, 1);
    cluster.behaviour = () => ({ stopMs: 2_000, startMs: 2_000, readyMs: 2_000 });
    await update();
    await cluster.run(20_000);
    t.deepEqual([seen, sent.vip?.hold], [DELAYED, false]);
  });
}

test('a drain holds, also without a task history', async (t) => {
  const { cluster, seen, drain } = await start(t);
  const { store, writer } = cluster.fixture;
  const stored = store.cluster();
  if (stored?.spec === undefined) return t.fail();
  const spec = { ...stored.spec, taskHistoryLimit: 1 };
  await writer.write([updateAction('cluster', { ...stored, spec })]);
  cluster.behaviour = () => ({ readyMs: 5_000 });
  await drain();
  await cluster.run(20_000);
  t.deepEqual(seen, DELAYED);
});

test('a requested restart in the same container holds', async (t) => {
  const { cluster, id, seen, current, endRun } = await start(t, COMPOSE);
  const service = cluster.service(id);
  const spec = ServiceSpec.fromPartial({
    ...service.spec,
    task: { ...service.spec?.task, forceUpdate: 1 },
  });
  const restart = { spec, previousSpec: service.spec, specVersion: 2, restartSpecVersion: 2 };
  await cluster.fixture.writer.write([updateAction('service', { ...service, ...restart })]);
  await cluster.run(1_000);
  t.true(awaitsRestart(current()));
  await endRun(SHUTDOWN);
  await cluster.run(5_000);
  t.deepEqual(seen, DELAYED);
});

test('a crash refuses, also after an update', async (t) => {
  for (const fields of [{}, COMPOSE]) {
    const { cluster, seen, report, endRun, update } = await start(t, fields);
    await update();
    await cluster.run(20_000);
    await (fields === COMPOSE ? endRun(FAILED) : report({ state: FAILED }));
    await cluster.run(5_000);
    t.deepEqual(seen, [...DELAYED, 'refused', 'served']);
  }
});

test('the loss of a node refuses', async (t) => {
  const { cluster, seen, current } = await start(t);
  await cluster.down(current().nodeId);
  await cluster.run(5_000);
  t.deepEqual(seen, ['served', 'refused', 'served']);
});

test('a service that is scaled to zero refuses until its first task is ready again', async (t) => {
  const { cluster, id, seen } = await start(t);
  cluster.behaviour = () => ({ stopMs: 5_000 });
  await cluster.update(id, () => specOf('db:1', replicas(0)));
  await cluster.run(1_000);
  await cluster.update(id, () => specOf('db:1', {}));
  await cluster.run(10_000);
  t.deepEqual(seen, ['served', 'refused', 'served']);
});

for (const [failureAction, expected] of [
  ['rollback', DELAYED],
  ['pause', ['served', 'held', 'refused']],
] as const) {
  test(`a version that fails with the action ${failureAction} ends as ${expected.at(-1)}`, async (t) => {
    const { cluster, seen, update } = await start(t);
    cluster.behaviour = (task) =>
      task.spec?.container?.image === 'db:2' ? { end: { state: FAILED, afterMs: 0 } } : {};
    await update({ update: { order: 'stop-first', failureAction } });
    await cluster.run(30_000);
    t.deepEqual(seen, [...expected]);
  });
}

for (const [kind, atomic, expected] of [
  ['deploy', true, 'held'],
  ['undo', false, 'held'],
  ['deploy', false, 'refused'],
] as const) {
  test(`a failed version is ${expected} during a release of the kind ${kind} with atomic ${atomic}`, async (t) => {
    const { cluster, id, seen, update } = await start(t);
    const { store, writer } = cluster.fixture;
    const services = [{ serviceId: id, action: 'update', applied: Number(kind === 'deploy') }];
    const fields = { id: 'shop.2', stack: 'shop', state: 'deploying', kind, atomic, services };
    await writer.write([createAction('release', Release.fromPartial(fields))]);
    cluster.behaviour = () => ({ end: { state: FAILED, afterMs: 0 } });
    await update();
    await cluster.run(30_000);
    t.deepEqual([cluster.service(id).updateStatus?.state, seen.at(-1)], ['paused', expected]);
    const release = store.get('release', fields.id) as Release;
    await writer.write([updateAction('release', { ...release, state: 'failed' })]);
    t.deepEqual(seen, ['served', 'held', 'refused']);
  });
}

test('a gap ends after its maximum length, also if the leader changes', async (t) => {
  const { cluster, seen, update } = await start(t);
  cluster.behaviour = () => ({ readyMs: NEVER });
  await update();
  await cluster.run(MAX_GAP_MS - 10_000);
  await cluster.stopLeading();
  cluster.lead();
  t.deepEqual(seen, ['served', 'held']);
  await cluster.run(20_000);
  t.deepEqual(seen, ['served', 'held', 'refused']);
});

test('peers reach a starting task only once it listens without becoming healthy', async (t) => {
  const { cluster, sent, current, report, update } = await start(t, COMPOSE);
  const isNew = (task: Task) => task.spec?.container?.image === 'db:2';
  cluster.behaviour = (task) => (isNew(task) ? { startMs: NEVER } : {});
  await update();
  await cluster.run(500);
  // The old task stops only once its successor is prepared.
  const prepared = TaskStatus.fromPartial({ atMs: cluster.nowMs, state: TaskState.READY });
  const next = cluster.tasks(current().serviceId).filter(isNew);
  await cluster.fixture.writer.write(next.map(({ id }) => taskStatusAction(id, prepared)));
  await cluster.run(5_000);
  await report({ state: STARTING });
  t.true(endpointOf(current(), NETWORK, true)?.starting);
  t.like(sent.vip, { hold: true, reachesStarting: undefined });
  await cluster.run(100);
  await report({ state: STARTING, listensUnhealthy: true });
  t.like(sent.vip, { hold: true, reachesStarting: true });
});
