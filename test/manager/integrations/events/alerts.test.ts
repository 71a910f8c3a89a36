import test from 'ava';
import {
  crashLoop,
  pendingTasks,
  quorumAtRisk,
  unreadableMetric,
} from '../../../../manager/integrations/events/alert-rules.ts';
import { runAlerts } from '../../../../manager/integrations/events/alerts.ts';
import { eventsOf } from '../../../../manager/integrations/events/cloud-event.ts';
import {
  createAction,
  removeAction,
  taskStatusAction,
  updateAction,
} from '../../../../manager/store/tables.ts';
import {
  Autoscaling,
  Cluster,
  Node,
  NodeState,
  Release,
  TaskState,
  TaskStatus,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { EVENT_SINK_LABEL } from '../../../../shared/labels/names.ts';
import { silentLog } from '../../../../shared/log.ts';
import { ORIGINAL_HEARTBEAT_LABEL } from '../../../../shared/maintenance/plan.ts';
import {
  clusterFixture,
  configFixture,
  nodeFixture,
  serviceFixture,
  taskOf,
} from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';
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
  const deps = { store, writer, clock, random, consensus, log: silentLog };
  let stop = new AbortController();
  let ended = runAlerts(deps, stop.signal);
  const end = async () => {
    stop.abort(new Error('no longer the leader'));
    await ended;
  };
  const changeLeader = async () => {
    await end();
    stop = new AbortController();
    ended = runAlerts(deps, stop.signal);
  };
  return { ...fixture, told, end, changeLeader };
}

test('a long-pending task raises one alert, across leader changes, until it is placed', async (t) => {
  const { writer, clock, told, changeLeader, end } = await watched({ 'pending-seconds': 30 });
  const service = serviceFixture();
  const meta = { createdAtMs: clock.now() };
  const status = { state: TaskState.PENDING, err: '2 nodes: insufficient memory' };
  const task = taskOf(service, { meta, status });
  await writer.write([createAction('service', service), createAction('task', task)]);
  await clock.advance(29_000);
  t.deepEqual(told, []);
  await clock.advance(3_000);
  const message = 'task-pending: 1 pending for more than 30 s: 2 nodes: insufficient memory';
  t.deepEqual(told, [`begin ${message}`]);
  await changeLeader();
  await clock.advance(60_000);
  t.is(told.length, 1);
  await writer.write([
    taskStatusAction(task.id, TaskStatus.fromPartial({ state: TaskState.ASSIGNED })),
  ]);
  await clock.advance(2_000);
  t.deepEqual(told, [`begin ${message}`, `end ${message}`]);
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

test('a lasting quorum risk raises an alert, and no alerts are raised without sinks', async (t) => {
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
  t.is(store.count('alert'), 0);
  const { index } = store;
  consensus.setStatus({ members: [member(true), member(true), member(true)] });
  await clock.advance(3_600_000);
  t.is(store.index, index);
  t.is(clock.timers, 0);
  await end();
});

test('an unreadable metric raises an alert until a decision can use it', async (t) => {
  const { store, writer, clock, told, end } = await watched();
  const service = serviceFixture();
  const record = (error: string) => ({ metrics: [{ name: 'redis-list jobs', error }] });
  const scaling = Autoscaling.fromPartial({
    id: service.id,
    meta: {},
    records: [record('refused')],
  });
  await writer.write([createAction('service', service), createAction('autoscaling', scaling)]);
  await clock.advance(2_000);
  const { meta } = store.get('autoscaling', service.id) ?? {};
  const cured = Autoscaling.fromPartial({ id: service.id, records: [record('')] });
  await writer.write([updateAction('autoscaling', { ...cured, meta })]);
  await clock.advance(2_000);
  const said = 'metric-unreadable: redis-list jobs: refused';
  t.deepEqual(told, [`begin ${said}`, `end ${said}`]);
  await end();
});

const unchanged = (atMs: number) => atMs;

test('crashLoop() requires three failures of the current version in one slot within five minutes', (t) => {
  const service = serviceFixture({ specVersion: 2 });
  const failed = (slot: number, atMs: number, specVersion = 2) =>
    taskOf(service, {
      slot,
      specVersion,
      meta: { updatedAtMs: atMs },
      // The clock of the node is an hour ahead.
      status: { state: TaskState.FAILED, atMs: atMs + 3_600_000, err: 'exit 1' },
    });
  const cases: readonly (readonly [string, ReturnType<typeof failed>[], number, boolean])[] = [
    ['two', [failed(1, 0), failed(1, 1)], 2, false],
    ['three of one slot', [failed(1, 0), failed(1, 1), failed(1, 2)], 3, true],
    ['three of three slots', [failed(1, 0), failed(2, 1), failed(3, 2)], 3, false],
    ['three, long ago', [failed(1, 0), failed(1, 1), failed(1, 2)], 300_000, false],
    ['three of an older version', [failed(1, 0, 1), failed(1, 1, 1), failed(1, 2, 1)], 3, false],
  ];
  for (const [title, tasks, nowMs, isLoop] of cases) {
    t.is(crashLoop(service, tasks, nowMs, unchanged).message !== undefined, isLoop, title);
  }
  const found = crashLoop(service, [failed(4, 5), failed(4, 10), failed(4, 20)], 30, unchanged);
  t.deepEqual(found, {
    message: 'slot 4 failed 3 times in 5 minutes: exit 1',
    recheckAtMs: 300_005,
  });
});

test('pendingTasks() returns when the oldest task is due, and ignores placed and stopping tasks', (t) => {
  const service = serviceFixture();
  const task = (createdAtMs: number, fields = {}) =>
    taskOf(service, { meta: { createdAtMs }, ...fields });
  t.deepEqual(pendingTasks([task(5_000), task(2_000)], 3_000, 10_000, unchanged), {
    recheckAtMs: 12_000,
  });
  const placed = task(0, { status: { state: TaskState.RUNNING } });
  const stopped = task(0, { desiredState: TaskState.SHUTDOWN });
  t.deepEqual(pendingTasks([placed, stopped], 60_000, 10_000, unchanged), {});
  const unhealthy = task(0, {
    status: { state: TaskState.STARTING, err: 'its health check fails' },
  });
  t.regex(pendingTasks([unhealthy], 60_000, 10_000, unchanged).message ?? '', /health check fails/);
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
    t.is(quorumAtRisk(members).message !== undefined, isAtRisk, JSON.stringify(active));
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
    t.is(unreadableMetric(scaling, service).message !== undefined, isActive);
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
  const setLabels = (labels: Record<string, string>) => {
    const cluster = store.cluster();
    const changed = Cluster.fromPartial({ ...cluster, spec: { ...cluster?.spec, labels } });
    return writer.write([updateAction('cluster', changed)]);
  };
  await setLabels({ [ORIGINAL_HEARTBEAT_LABEL]: '5000000000' });
  await clock.advance(29 * 60_000);
  t.deepEqual(told, []);
  await clock.advance(2 * 60_000);
  await changeLeader();
  await clock.advance(60_000);
  t.regex(told.join('\n'), /^begin heartbeat-extended: .* again$/);
  await setLabels({});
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
  t.deepEqual(
    told.map((line) => line.split(':')[0]),
    ['begin task-pending', 'begin node-down', 'begin quorum-at-risk'],
  );
  await end();
});
