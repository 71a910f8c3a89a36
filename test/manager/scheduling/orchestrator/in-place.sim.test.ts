// Checks what the leader does for tasks that their nodes restart in the same container. The real loops run over the
// in-memory store. The tests report the exits, and the fake hosts start each later run.

import test, { type ExecutionContext } from 'ava';
import { endpointOf } from '../../../../manager/model/nodes/items.ts';
import type { Facts } from '../../../../manager/problems/finding.ts';
import { filesLeftBehind } from '../../../../manager/problems/left-files.ts';
import { taskStatusAction, updateAction } from '../../../../manager/store/tables.ts';
import { ClockSteps } from '../../../../shared/clock-steps.ts';
import { NodeMaintenance } from '../../../../shared/gen/shoal/v1/maintenance.ts';
import {
  NodeAvailability,
  type ServiceSpec,
  type Task,
  TaskSpec,
  TaskState,
  TaskStatus,
  UpdateConfig,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { LIFECYCLE_LABEL } from '../../../../shared/labels/names.ts';
import { awaitsRestart, restartsOf } from '../../../../shared/model/service/restart-policy.ts';
import { isWanted } from '../../../../shared/model/service/task-state.ts';
import { messageFields } from '../../../../shared/reasons/write.ts';
import { SimulatedCluster } from '../../../support/leader.ts';
import { serviceFixture, taskSpecFixture } from '../../../support/objects.ts';
import { partialFake } from '../../../support/partial-fake.ts';

const { FAILED, READY, RUNNING, SHUTDOWN } = TaskState;
const COMPOSE = { [LIFECYCLE_LABEL]: 'compose' };
const replicas = (count: number) => ({
  mode: { $case: 'replicated', value: { replicas: count } } as const,
});
const GLOBAL = { mode: { $case: 'global', value: {} } as const };

async function start(t: ExecutionContext, spec: Partial<ServiceSpec> = {}, nodes = 3) {
  const cluster = await SimulatedCluster.start({ nodes });
  t.teardown(() => cluster.stopLeading());
  const id = await cluster.create(
    serviceFixture({ spec: { labels: COMPOSE, ...replicas(1), task: taskSpecFixture(), ...spec } }),
  );
  await cluster.run(1_000);
  const { writer, store } = cluster.fixture;
  const wanted = () => cluster.tasks(id).filter(({ desiredState }) => isWanted(desiredState));
  const first = () => wanted()[0] as Task;
  const report = (task: Task, fields: Partial<TaskStatus>) =>
    writer.write([
      taskStatusAction(task.id, TaskStatus.fromPartial({ atMs: cluster.nowMs, ...fields })),
    ]);
  /** Reports that a run has ended, and that the next one waits for its start. */
  const endRun = (task: Task, state: TaskState = FAILED, fields: Partial<TaskStatus> = {}) => {
    const restarts = restartsOf(task.status);
    const statuses = [TaskStatus.fromPartial({ state, restarts, atMs: cluster.nowMs })];
    return report(task, { state: READY, restarts: restarts + 1, exits: { statuses }, ...fields });
  };
  const crash = async (fields: Partial<TaskStatus> = {}) => {
    await endRun(first(), FAILED, fields);
    await cluster.run(500);
  };
  /** Does what `shoal restart` does. */
  const restart = () => {
    const service = cluster.service(id);
    const before = service.spec as ServiceSpec;
    const task = TaskSpec.fromPartial({ ...before.task, forceUpdate: 1 });
    const specVersion = service.specVersion + 1;
    const updateStatus = {
      state: 'updating',
      startedAtMs: cluster.nowMs,
      completedAtMs: 0,
      message: '',
    };
    const versions = { specVersion, restartSpecVersion: specVersion, previousSpec: before };
    const next = { ...service, ...versions, spec: { ...before, task }, updateStatus };
    return writer.write([updateAction('service', next)]);
  };
  /** Runs until the update has ended, and fulfills each request. Returns the lowest number of ready tasks. */
  const followRequests = async () => {
    let fewest = Number.POSITIVE_INFINITY;
    while (/updating|started/.test(cluster.service(id).updateStatus?.state ?? '')) {
      await cluster.run(100);
      fewest = Math.min(fewest, wanted().filter(({ status }) => status?.healthy).length);
      for (const task of wanted().filter(awaitsRestart)) await endRun(task, SHUTDOWN);
    }
    return fewest;
  };
  const setPhase = (nodeId: string, phase: string) =>
    cluster.changeNode(nodeId, (node) => ({
      ...node,
      maintenance: NodeMaintenance.fromPartial({ kind: 'reboot', phase, pinnedServiceIds: [id] }),
    }));
  const ids = () => wanted().map((task) => task.id);
  const helpers = { wanted, first, ids, report, endRun, crash, restart, followRequests, setPhase };
  return { cluster, store, id, ...helpers };
}

test('only the replicas of a service with the Compose life cycle restart in place', async (t) => {
  const { cluster, id, first } = await start(t, { labels: {} });
  const task = first();
  t.falsy(task.restartsInPlace);
  await cluster.update(id, (spec) => ({ ...spec, labels: COMPOSE }));
  await cluster.run(100);
  t.like(first(), { id: task.id, restartsInPlace: true });
});

test('a crash adds a failed task to the history, and keeps the task and its address', async (t) => {
  const ports = [
    { name: '', protocol: 'tcp', targetPort: 80, publishedPort: 80, publishMode: 'ingress' },
  ];
  const { cluster, id, first, endRun, crash } = await start(t, {
    endpoint: { mode: 'vip', ports },
  });
  const { id: taskId, networks } = first();
  const endpoint = () => endpointOf(first(), networks[0]?.networkId ?? '', true);
  t.like(endpoint(), { ready: true });
  await endRun(first());
  t.deepEqual([endpoint()?.ready, endpoint()?.starting], [false, undefined]);
  await cluster.run(500);
  for (let count = 0; count < 7; count++) await crash();
  t.like(first(), { id: taskId, networks, status: { state: RUNNING, restarts: 8 } });
  const history = cluster.tasks(id).filter(({ exitOf }) => exitOf === taskId);
  t.deepEqual(history.map(({ status }) => restartsOf(status)).sort(), [4, 5, 6, 7]);
  t.true(history.every((one) => one.status?.state === FAILED && one.networks.length === 0));
});

test('a task whose node has used up its attempts is not replaced', async (t) => {
  const task = taskSpecFixture({ restart: { condition: 'any', maxAttempts: 9 } });
  const { cluster, first, wanted, report } = await start(t, { task });
  await report(first(), { state: FAILED, restarts: 9, isExhausted: true });
  await cluster.run(60_000);
  t.deepEqual(wanted(), []);
});

const failing: [string, Partial<TaskStatus>, number, number][] = [
  ['without files moves to each other node once', { hasFiles: false }, 3, 3],
  ['with files stays', { hasFiles: true }, 3, 1],
  ['whose files are unknown stays', {}, 3, 1],
  ['stays on the only node', { hasFiles: false }, 1, 1],
];
for (const [title, fields, nodes, expected] of failing) {
  test(`a task that keeps failing ${title}`, async (t) => {
    const { first, crash } = await start(t, {}, nodes);
    const [taskIds, nodeIds] = [new Set(), new Set()];
    for (let count = 0; count < 25; count++) {
      await crash(fields);
      taskIds.add(first().id);
      nodeIds.add(first().nodeId);
    }
    t.deepEqual([taskIds.size, nodeIds.size], [expected, expected]);
  });
}

test('an early exit of a new task fails its update, and the old task stays', async (t) => {
  const update = UpdateConfig.fromPartial({ parallelism: 1, order: 'start-first' });
  const { cluster, id, first, ids, wanted, endRun } = await start(t, { update });
  const old = first().id;
  cluster.behaviour = ({ specVersion }) => (specVersion > 1 ? { startMs: 1e6 } : {});
  await cluster.update(id, (spec) => ({ ...spec, task: taskSpecFixture({ forceUpdate: 1 }) }));
  await cluster.run(500);
  await endRun(wanted().find((task) => task.id !== old) as Task);
  await cluster.run(2_000);
  t.deepEqual([cluster.service(id).updateStatus?.state, ids()], ['paused', [old]]);
});

test('a restart keeps the tasks, and takes one at a time', async (t) => {
  const { cluster, id, ids, wanted, restart, followRequests } = await start(t, replicas(3));
  const before = ids();
  await restart();
  t.is(await followRequests(), 2);
  t.deepEqual([cluster.service(id).updateStatus?.state, ids()], ['completed', before]);
  t.true(wanted().every((one) => one.status?.restarts === 1 && one.status.healthy));
});

test('the rollback of a failed restart keeps the container too', async (t) => {
  const update = UpdateConfig.fromPartial({ parallelism: 1, failureAction: 'rollback' });
  const { cluster, id, ids, first, endRun, crash, restart, followRequests } = await start(t, {
    update,
  });
  const before = ids();
  await restart();
  await cluster.run(100);
  await endRun(first(), SHUTDOWN);
  await cluster.run(500);
  await crash();
  await followRequests();
  t.deepEqual([cluster.service(id).updateStatus?.state, ids()], ['rollback_completed', before]);
});

test('a requested restart ends although the service loses the Compose life cycle', async (t) => {
  const { cluster, id, first, restart, endRun } = await start(t);
  await restart();
  await cluster.run(100);
  await cluster.update(id, (spec) => ({ ...spec, labels: {} }));
  await cluster.run(100);
  t.like(first(), { restartsInPlace: true, restartRequest: { restarts: 1 } });
  await endRun(first(), SHUTDOWN);
  await cluster.run(1_000);
  t.like(first(), { restartsInPlace: undefined, status: { restarts: 1, healthy: true } });
});

test('a restart replaces the task of a node that would ignore the request', async (t) => {
  const { cluster, first, restart, followRequests } = await start(t);
  const { id, nodeId } = first();
  await cluster.changeNode(nodeId, ({ description, ...node }) => ({
    ...node,
    description: description && { ...description, features: [] },
  }));
  await restart();
  await followRequests();
  t.not(first().id, id);
});

for (const mode of [replicas(1), GLOBAL]) {
  test(`a planned reboot holds a ${mode.mode.$case} task until its node is back`, async (t) => {
    const { cluster, first, ids, endRun, setPhase } = await start(t, mode, 1);
    const { id, nodeId } = first();
    await setPhase(nodeId, 'stopping');
    await cluster.run(100);
    t.like(first(), { restartRequest: { restarts: 1, isHeld: true }, status: { healthy: false } });
    cluster.silence(nodeId, true);
    await endRun(first(), SHUTDOWN);
    await setPhase(nodeId, 'rebooting');
    await cluster.run(10_000);
    t.like(first(), { restartRequest: { restarts: 1, isHeld: true } });
    await setPhase(nodeId, 'verifying');
    await cluster.run(100);
    t.deepEqual([ids(), first().restartRequest], [[id], { restarts: 1, isHeld: false }]);
  });
}

for (const hasFiles of [true, false])
  test(`a planned reboot ${hasFiles ? 'keeps a task that has reported files' : 'has a moved task searched for files again'}`, async (t) => {
    const { cluster, store, first, endRun } = await start(t);
    const { id, nodeId } = first();
    cluster.silence(nodeId, true);
    await endRun(first(), FAILED, { hasFiles });
    await cluster.changeNode(nodeId, (node) => ({
      ...node,
      maintenance: NodeMaintenance.fromPartial({ kind: 'reboot', phase: 'moving' }),
    }));
    await cluster.run(500);
    const { desiredState, wasGivenUp = false } = store.get('task', id) as Task;
    t.deepEqual([desiredState, wasGivenUp], hasFiles ? [RUNNING, false] : [SHUTDOWN, true]);
  });

async function afterShutdown(t: ExecutionContext, hasFiles: boolean) {
  const started = await start(t);
  const { cluster, first, report } = started;
  const { id, nodeId } = first();
  await report(first(), { state: RUNNING, hasFiles, ...messageFields({ code: 'host-shutdown' }) });
  await cluster.down(nodeId);
  await cluster.run(1_000);
  return { ...started, nodeId, isKept: () => first().id === id };
}

test('a task without files fails over at once when its host shuts down', async (t) => {
  t.false((await afterShutdown(t, false)).isKept());
});

test('a task with files waits five minutes for a host that has shut down', async (t) => {
  const { cluster, isKept } = await afterShutdown(t, true);
  await cluster.fixture.clock.advance(295_000);
  await cluster.run(100);
  t.true(isKept());
  await cluster.run(5_000);
  t.false(isKept());
});

test('a task is kept if its restart is reported before the return of its host', async (t) => {
  const { cluster, first, endRun, isKept } = await afterShutdown(t, true);
  await endRun(first());
  await cluster.run(9_000);
  t.true(isKept());
  await cluster.run(2_000);
  t.false(isKept());
});

test('a drain ends the wait for a host that has shut down', async (t) => {
  const { cluster, nodeId, isKept } = await afterShutdown(t, true);
  await cluster.changeNode(nodeId, ({ spec, ...node }) => ({
    ...node,
    spec: spec && { ...spec, availability: NodeAvailability.DRAIN },
  }));
  await cluster.run(1_000);
  t.false(isKept());
});

test('a replaced task stays in the history for a day if its node returns with its files', async (t) => {
  const { cluster, store, first, report, crash } = await start(t);
  const lost = first();
  await cluster.down(lost.nodeId);
  await cluster.run(1_000);
  t.like(store.get('task', lost.id), { wasGivenUp: true, desiredState: SHUTDOWN });
  await report(lost, { state: SHUTDOWN, hasFiles: true });
  for (let count = 0; count < 6; count++) await crash();
  const { clock } = cluster.fixture;
  const { adjust } = new ClockSteps(clock);
  const problemOf = () =>
    filesLeftBehind(
      partialFake<Facts>({ view: store, nowMs: clock.now(), adjust }),
      cluster.tasks(lost.serviceId),
    );
  // A clock that is set forward does not end the day.
  clock.step(48 * 3_600_000);
  await cluster.run(100);
  t.regex(problemOf().remedy ?? '', new RegExp(`"shoal cp ${lost.id}:PATH \\."`));
  await clock.advance(24 * 3_600_000);
  await cluster.run(100);
  t.deepEqual([store.get('task', lost.id), problemOf()], [undefined, {}]);
});

for (const [title, isNodeDown] of [
  ['starts with its files on its node', false],
  ['leaves its files behind if its node is down', true],
] as const)
  test(`the restart of a task that has ended ${title}`, async (t) => {
    const task = taskSpecFixture({ restart: { condition: 'none' } });
    const { cluster, store, first, report, restart } = await start(t, { task });
    const ended = first();
    await report(ended, { state: FAILED, container: { containerId: 'c1', pid: 0, exitCode: 1 } });
    await cluster.run(1_000);
    if (isNodeDown) await cluster.down(ended.nodeId);
    await restart();
    await cluster.run(10_000);
    const { nodeId, filesOf, status } = first();
    t.deepEqual(
      [status?.state, nodeId === ended.nodeId, filesOf, store.get('task', ended.id)?.wasGivenUp],
      isNodeDown ? [RUNNING, false, undefined, true] : [RUNNING, true, 'c1', undefined],
    );
  });
