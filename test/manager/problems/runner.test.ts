import test from 'ava';
import { eventsOf } from '../../../manager/integrations/events/cloud-event.ts';
import { quorumAtRisk } from '../../../manager/problems/cluster.ts';
import { unreadableMetric } from '../../../manager/problems/services.ts';
import {
  createAction,
  removeAction,
  taskStatusAction,
  updateAction,
} from '../../../manager/store/tables.ts';
import {
  Alert,
  Autoscaling,
  Cluster,
  Node,
  NodeState,
  Release,
  TaskState,
  TaskStatus,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { EVENT_SINK_LABEL } from '../../../shared/labels/names.ts';
import { ORIGINAL_HEARTBEAT_LABEL } from '../../../shared/maintenance/plan.ts';
import {
  clusterFixture,
  configFixture,
  nodeFixture,
  serviceFixture,
  taskOf,
} from '../../support/objects.ts';
import { trackProblems } from '../../support/problems.ts';
import { storeFixture } from '../../support/store.ts';
import { ask, broken, cpu, list, plain, requests } from '../autoscaler/support/decisions.ts';

const sinkConfig = (settings: object = {}) => {
  const data = Buffer.from(JSON.stringify({ type: 'redis', url: 'redis:6379', ...settings }));
  return configFixture({ spec: { name: 'sink', labels: { [EVENT_SINK_LABEL]: '' }, data } });
};
const member = (active: boolean, learner = false) => ({
  member: { raftId: '', nodeId: '', address: '', raftAddress: '' },
  learner,
  active,
  matchIndex: 0,
});

async function watched(settings?: object) {
  const fixture = await storeFixture({
    cluster: [clusterFixture()],
    config: [sinkConfig(settings)],
  });
  const { store, writer, clock, random, consensus } = fixture;
  const told: string[] = [];
  store.onCommit((batch) => {
    for (const { data } of eventsOf(batch, '', ['alert'])) {
      const { alert, message } = data.Actor.Attributes;
      told.push(`${data.Action} ${alert}: ${message}`);
    }
  });
  const deps = { store, writer, clock, random, consensus };
  let stop = new AbortController();
  let ended = trackProblems(deps, stop.signal);
  const end = async () => {
    stop.abort(new Error('no longer the leader'));
    await ended;
  };
  const changeLeader = async () => {
    await end();
    stop = new AbortController();
    ended = trackProblems(deps, stop.signal);
  };
  return { ...fixture, told, end, changeLeader };
}

test('a long-pending task raises one alert, across leader changes, until it runs', async (t) => {
  const { writer, clock, told, changeLeader, end } = await watched({ 'pending-seconds': 30 });
  const [service, node] = [serviceFixture(), nodeFixture()];
  const status = { state: TaskState.PENDING, err: '2 nodes: insufficient memory' };
  const task = taskOf(service, { nodeId: node.id, status });
  await writer.write([
    createAction('node', node),
    createAction('service', service),
    createAction('task', task),
  ]);
  await clock.advance(29_000);
  t.deepEqual(told, []);
  await clock.advance(3_000);
  const message = 'task-pending: 1 task is pending: 2 nodes: insufficient memory';
  t.deepEqual(told, [`begin ${message}`]);
  await changeLeader();
  await clock.advance(60_000);
  t.is(told.length, 1);
  await writer.write([
    taskStatusAction(task.id, TaskStatus.fromPartial({ state: TaskState.ASSIGNED })),
  ]);
  await clock.advance(2_000);
  t.is(told.length, 1);
  await writer.write([
    taskStatusAction(task.id, TaskStatus.fromPartial({ state: TaskState.RUNNING })),
  ]);
  await clock.advance(2_000);
  t.regex(told.slice(1).join('\n'), /^end task-pending.*$/);
  await end();
});

test('a down node raises an alert until it recovers or is removed', async (t) => {
  const { store, writer, clock, told, end } = await watched();
  const node = nodeFixture();
  await writer.write([createAction('node', node)]);
  const set = async (state: NodeState) => {
    const stored = store.get('node', node.id);
    if (stored?.status === undefined) throw new Error('it is there');
    await writer.write([updateAction('node', { ...stored, status: { ...stored.status, state } })]);
    await clock.advance(2_000);
  };
  await set(NodeState.DOWN);
  await set(NodeState.READY);
  await set(NodeState.DOWN);
  await writer.write([removeAction('node', node.id)]);
  await clock.advance(2_000);
  const [begin, over] = ['begin', 'end'].map(
    (word) => `${word} node-down: the node is not responding`,
  );
  t.deepEqual(told, [begin, over, begin, over]);
  await end();
});

test('a lasting quorum risk raises an alert, and an idle cluster needs no write and no timer', async (t) => {
  const { store, writer, clock, consensus, told, end } = await watched();
  consensus.setStatus({ members: [member(true), member(true), member(false)] });
  await clock.advance(5_000);
  consensus.setStatus({ members: [member(true), member(true), member(true)] });
  await clock.advance(20_000);
  t.deepEqual(told, []);
  consensus.setStatus({ members: [member(true), member(true), member(false)] });
  await clock.advance(20_000);
  t.deepEqual(told, ['begin quorum-at-risk: 2 of 3 managers are reachable, 2 are needed']);
  const [config] = store.all('config');
  await writer.write([removeAction('config', config?.id ?? '')]);
  await clock.advance(20_000);
  t.is(store.count('alert'), 1);
  consensus.setStatus({ members: [member(true), member(true), member(true)] });
  await clock.advance(2_000);
  t.is(store.count('alert'), 0);
  const { index } = store;
  await clock.advance(3_600_000);
  t.is(store.index, index);
  t.is(clock.timers, 0);
  await end();
});

test('an unreadable metric raises an alert until a decision can use it', async (t) => {
  const { store, writer, clock, told, end } = await watched();
  const service = serviceFixture({
    spec: { mode: { $case: 'replicated', value: { replicas: 0 } } },
  });
  const record = (error: string) => ({ metrics: [{ name: 'redis-list jobs', error }] });
  const scaling = Autoscaling.fromPartial({
    id: service.id,
    meta: {},
    records: [record('refused')],
  });
  await writer.write([createAction('service', service), createAction('autoscaling', scaling)]);
  // A proxy that has just restarted has no samples for a few seconds.
  await clock.advance(30_000);
  t.deepEqual(told, []);
  await clock.advance(40_000);
  const { meta } = store.get('autoscaling', service.id) ?? {};
  const cured = Autoscaling.fromPartial({ id: service.id, records: [record('')] });
  await writer.write([updateAction('autoscaling', { ...cured, meta })]);
  await clock.advance(2_000);
  const said = 'metric-unreadable: redis-list jobs: refused';
  t.deepEqual(told, [`begin ${said}`, `end ${said}`]);
  await end();
});

test('quorumAtRisk() counts voters', (t) => {
  const cases: readonly (readonly [boolean[], boolean])[] = [
    [[true], false],
    [[true, true], true],
    [[true, true, true], false],
    [[true, false, true], true],
    [[true, true, true, true, false], false],
    [[true, true, true, false, false], true],
  ];
  for (const [active, isAtRisk] of cases) {
    const members = [...active.map((one) => member(one)), member(false, true)];
    t.is(quorumAtRisk(members).cause !== undefined, isAtRisk, JSON.stringify(active));
  }
});

test('disk pressure raises an alert until it ends', async (t) => {
  const { store, writer, clock, told, end } = await watched();
  const { id, description } = nodeFixture();
  const reason = 'the disk of /var/lib/shoal is read-only';
  const node = nodeFixture({ id, description: { ...description, diskPressure: reason } });
  await writer.write([createAction('node', node)]);
  await clock.advance(2_000);
  await writer.write([updateAction('node', { ...(store.get('node', id) ?? node), description })]);
  await clock.advance(2_000);
  const message = `disk-pressure: ${reason}: the node receives no new tasks`;
  t.deepEqual(told, [`begin ${message}`, `end ${message}`]);
  await end();
});

for (const [title, metrics, question, isActive] of [
  ['requests at zero replicas', [requests(10)], { replicas: 0 }, false],
  [
    'CPU beside a readable queue at zero replicas',
    [list(5), cpu(0.5)],
    { replicas: 0, metrics: [0] },
    false,
  ],
  [
    'an unreachable queue at zero replicas',
    [list(5), cpu(0.5)],
    { replicas: 0, metrics: [broken()] },
    true,
  ],
  ['a running task without samples', [requests(10)], { replicas: 1, tasks: ['missing'] }, true],
] as const) {
  test(`unreadableMetric() ${isActive ? 'reports' : 'ignores'} ${title}`, (t) => {
    const spec = plain({ min: 0, metrics: [...metrics] });
    const scaling = Autoscaling.fromPartial({ records: [ask({ spec, ...question }).record] });
    const service = serviceFixture({ spec: { autoscale: spec } });
    t.is(unreadableMetric(scaling, service).cause !== undefined, isActive);
  });
}

test('a failed release raises one alert, which its undo keeps and the next success ends', async (t) => {
  const { writer, clock, told, changeLeader, end } = await watched();
  const record = async (number: number, kind: string, state: string, message = '') => {
    const fields = { id: `shop/${number}`, stack: 'shop', number, kind, state, message };
    await writer.write([createAction('release', Release.fromPartial(fields))]);
    await clock.advance(2000);
  };
  await record(1, 'deploy', 'failed', 'shop_web: exit 1');
  await record(2, 'undo', 'deployed');
  await changeLeader();
  await record(3, 'deploy', 'superseded');
  t.is(told.length, 1);
  t.regex(told[0] ?? '', /release-failed: release 1 failed: shop_web: exit 1$/);
  await record(4, 'deploy', 'deployed');
  t.is(told.length, 2);
  await end();
});

test('a heartbeat period that an upgrade has left extended raises one alert, across leader changes', async (t) => {
  const { store, writer, clock, told, changeLeader, end } = await watched();
  const setPeriod = (dispatcherHeartbeatNs: number) => {
    const cluster = store.cluster();
    const labels = { [ORIGINAL_HEARTBEAT_LABEL]: '5000000000' };
    const changed = Cluster.fromPartial({
      ...cluster,
      spec: { ...cluster?.spec, labels, dispatcherHeartbeatNs },
    });
    return writer.write([updateAction('cluster', changed)]);
  };
  await setPeriod(120e9);
  await clock.advance(29 * 60_000);
  t.deepEqual(told, []);
  await clock.advance(2 * 60_000);
  await changeLeader();
  await clock.advance(60_000);
  t.regex(told.join('\n'), /^begin heartbeat-extended: .* late$/);
  await setPeriod(5e9);
  await clock.advance(2_000);
  t.regex(told[1] ?? '', /^end heartbeat-extended/);
  await end();
});

test('a planned reboot raises no alert until its node is marked as down', async (t) => {
  const { store, writer, clock, consensus, told, end } = await watched();
  const node = nodeFixture({
    status: { state: NodeState.READY },
    maintenance: { phase: 'rebooting' },
  });
  const service = serviceFixture();
  const waiting = {
    meta: { createdAtMs: clock.now() },
    nodeId: node.id,
    status: { state: TaskState.PENDING },
  };
  await writer.write([
    createAction('node', node),
    createAction('service', service),
    createAction('task', taskOf(service, waiting)),
  ]);
  const absent = { ...member(false), member: { ...member(false).member, nodeId: node.id } };
  consensus.setStatus({ members: [member(true), member(true), absent] });
  await clock.advance(300_000);
  t.deepEqual(told, []);
  const down = Node.fromPartial({
    ...store.get('node', node.id),
    status: { state: NodeState.DOWN },
  });
  await writer.write([updateAction('node', down)]);
  await clock.advance(62_000);
  t.deepEqual(told.map((line) => line.split(':')[0]).sort(), [
    'begin node-down',
    'begin quorum-at-risk',
    'begin task-pending',
  ]);
  await end();
});

test('each further failed release gives its problem a new start', async (t) => {
  const { store, writer, clock, end } = await watched();
  const fail = async (number: number) => {
    const fields = { id: `shop/${number}`, stack: 'shop', number, kind: 'deploy', state: 'failed' };
    await writer.write([createAction('release', Release.fromPartial(fields))]);
    await clock.advance(2_000);
    return store.get('alert', 'release-failed/shop')?.details?.sinceMs ?? 0;
  };
  t.true((await fail(1)) < (await fail(2)));
  await end();
});

test('the record of an earlier version is continued, or removed with its object', async (t) => {
  const node = nodeFixture({ status: { state: NodeState.DOWN } });
  const old = (kind: string, subjectId: string) =>
    Alert.fromPartial({ id: `${kind}/${subjectId}`, kind, subjectId });
  const alert = [old('node-down', node.id), old('crash-loop', 'removed')];
  const fixture = await storeFixture({ cluster: [clusterFixture()], node: [node], alert });
  const { store, clock } = fixture;
  const sinceMs = store.get('alert', `node-down/${node.id}`)?.meta?.createdAtMs;
  await clock.advance(60_000);
  const stop = new AbortController();
  const running = trackProblems(fixture, stop.signal);
  await clock.advance(2_000);
  t.like(
    [...store.all('alert')],
    [{ kind: 'node-down', details: { severity: 'critical', sinceMs } }],
  );
  t.is(store.count('alert'), 1);
  stop.abort();
  await running;
});

test('in a large cluster, the change of one task reads only the tasks of its service', async (t) => {
  const { store, writer, clock, told, end } = await watched();
  const node = nodeFixture();
  await writer.write([createAction('node', node)]);
  const mode = { $case: 'replicated', value: { replicas: 100 } } as const;
  const running = { nodeId: node.id, status: { state: TaskState.RUNNING } };
  for (let count = 0; count < 60; count++) {
    const service = serviceFixture({ spec: { mode } });
    const tasks = Array.from({ length: 100 }, (_, at) =>
      taskOf(service, { ...running, slot: at + 1 }),
    );
    await writer.write([
      createAction('service', service),
      ...tasks.map((task) => createAction('task', task)),
    ]);
  }
  await clock.advance(60_000);
  const read = new Set<string>();
  const tasksOfService = store.tasksOfService.bind(store);
  store.tasksOfService = (id) => {
    read.add(id);
    return tasksOfService(id);
  };
  const [task] = store.all('task');
  await writer.write([removeAction('task', task?.id ?? '')]);
  await clock.advance(40_000);
  t.deepEqual([...read], [task?.serviceId]);
  t.deepEqual(told, ['begin service-incomplete: 99 of 100 replicas are running']);
  await end();
});

test("a published port is a problem while a host's program listens on it", async (t) => {
  const { store, writer, clock, end } = await watched();
  t.teardown(end);
  const ports = [{ protocol: 'tcp', publishedPort: 22, targetPort: 22, publishMode: 'ingress' }];
  const mode = { $case: 'replicated', value: { replicas: 0 } } as const;
  const git = serviceFixture({
    id: 'git',
    spec: { mode, endpoint: { ports } },
    endpoint: { ports },
  });
  await writer.write([
    createAction('service', git),
    createAction('node', nodeFixture({ id: 'n' })),
  ]);
  const causeWith = async (
    port: number,
    areGuarded: boolean,
    state: NodeState = NodeState.READY,
  ) => {
    const sockets = [{ protocol: 'tcp', port, address: '0.0.0.0', program: 'sshd', role: 'ssh' }];
    const description = { hostname: 'h1', listeners: { sockets, areGuarded } };
    const node = Node.fromPartial({ ...store.get('node', 'n'), status: { state }, description });
    await writer.write([updateAction('node', node)]);
    await clock.advance(10_000);
    return store.get('alert', 'port-conflict/git')?.message;
  };
  const inUse = 'port 22/tcp is already in use by sshd on node h1';
  t.is(await causeWith(2222, false), undefined);
  t.is(await causeWith(22, false), `${inUse}: the service receives its connections`);
  t.is(await causeWith(22, true, NodeState.DOWN), `${inUse}: the service cannot be reached there`);
  t.is(await causeWith(2222, true), undefined);
});
