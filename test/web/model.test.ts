import test from 'ava';
import { sortedTasks, summarizeTasks, taskLevel } from '../../shared/dashboard/tasks.ts';
import type { ProblemJson } from '../../shared/docker/api/problems.ts';
import type { NodeJson, ServiceJson, TaskJson } from '../../shared/docker/api/swarm.ts';
import { withForceUpdate } from '../../shared/model/service/restart.ts';
import { scaledTo } from '../../web/actions.ts';
import { eventRow } from '../../web/events.ts';
import { clusterOf, shownTask, taskOf } from '../../web/model.ts';
import { withSamples } from '../../web/scaling.ts';
import { stacksOf } from '../../web/stacks.ts';

const service = (name: string, running: number, wanted: number, more = {}): ServiceJson => ({
  ID: name,
  Version: { Index: 1 },
  Spec: {
    Name: name,
    Mode: { Replicated: { Replicas: wanted } },
    TaskTemplate: { ContainerSpec: { Image: `docker.io/library/${name}:1@sha256:abc` } },
  },
  ServiceStatus: { RunningTasks: running, DesiredTasks: wanted },
  ...more,
});

const task = (of: string, state: string, more: Partial<TaskJson['Status']> = {}, node = 'n1') =>
  taskOf({
    ID: `${of}-${state}-${more.Timestamp ?? ''}`,
    ServiceID: of,
    Slot: 1,
    NodeID: node,
    DesiredState: state === 'failed' ? 'shutdown' : 'running',
    Spec: { Resources: { Reservations: { NanoCPUs: 5e8, MemoryBytes: 256 } } },
    Status: { Timestamp: '2026-01-01T00:00:00Z', State: state, ...more },
  });

const node = (name: string, more: Partial<NodeJson> = {}): NodeJson => ({
  ID: name,
  Version: { Index: 1 },
  Spec: { Role: 'worker', Availability: 'active' },
  Description: { Hostname: name, Resources: { NanoCPUs: 2e9, MemoryBytes: 1024 } },
  Status: { State: 'ready' },
  ...more,
});

const problem = (
  subject: Partial<ProblemJson['Object']>,
  Cause: string,
  Severity: ProblemJson['Severity'] = 'warning',
): ProblemJson => ({
  ...{ ID: Cause, Kind: 'kind', Severity, Since: '2026-01-01T00:00:00Z', Cause, Remedy: '' },
  Object: { Type: 'service', ID: '', Name: subject.ID ?? '', ...subject },
});

test('clusterOf() lists the services with problems first, and explains the others that wait', (t) => {
  const services = [
    service('web10', 1, 1),
    service('web9', 1, 1),
    service('late', 0, 3),
    service('broken', 0, 1),
    service('new', 0, 1),
    service('held', 2, 2, { UpdateStatus: { State: 'paused', Message: 'a task failed' } }),
    service('off', 0, 0),
    service('seed', 0, 1, {
      Spec: { ...service('seed', 0, 1).Spec, Labels: { 'shoal.may-finish': 'true' } },
      ServiceStatus: { RunningTasks: 0, DesiredTasks: 1, CompletedTasks: 1 },
    }),
  ];
  const tasks = [
    task('late', 'pending', { Err: 'no room', Timestamp: '1' }),
    task('late', 'pending', { Err: 'no room', Timestamp: '2' }),
    task('late', 'pending', { Err: 'no gpu', Timestamp: '3' }),
    task('broken', 'failed', { Err: 'exit 1', Timestamp: '2026-01-01T00:00:00Z' }),
    task('broken', 'failed', { Err: 'exit 2', Timestamp: '2026-01-01T00:00:01Z' }),
  ];
  const problems = [
    problem({ ID: 'broken' }, 'it crashes', 'critical'),
    problem({ ID: 'broken' }, 'its route fails'),
    problem({ ID: 'web9' }, 'it has no backup', 'info'),
  ];
  const rows = clusterOf(services, [], summarizeTasks(tasks), { problems }).services;
  t.deepEqual(
    rows.map(({ name, level, reason, delay }) => [name, level, reason + delay]),
    [
      ['broken', 'bad', 'it crashes'],
      ['held', 'busy', 'a task failed'],
      ['late', 'busy', '2 pending: no room'],
      ['new', 'busy', ''],
      ['off', 'off', ''],
      ['seed', 'off', ''],
      ['web9', 'ok', ''],
      ['web10', 'ok', ''],
    ],
  );
  t.is(rows[0]?.image, 'broken:1');
  t.is(rows.find(({ name }) => name === 'seed')?.expected, 0);
  t.like(clusterOf(services, [], summarizeTasks(tasks)).services[0], {
    level: 'busy',
    delay: 'last task failed: exit 2',
  });
});

test("clusterOf() sums the reservations of a node's active tasks", (t) => {
  const tasks = [task('a', 'running'), task('b', 'running'), task('a', 'failed')];
  const gone = { Status: { State: 'down', Message: 'no heartbeat' } };
  const drained = { Spec: { Role: 'worker', Availability: 'drain' } };
  const { nodes } = clusterOf(
    [],
    [node('n1'), node('n2', gone), node('n3', drained)],
    summarizeTasks(tasks),
    { operations: [] },
  );
  t.like(nodes, [
    { name: 'n2', level: 'bad', state: 'down', reason: 'no heartbeat', tasks: 0 },
    { name: 'n1', level: 'ok', state: 'ready', tasks: 2, cpuShare: 0.5, memoryShare: 0.5 },
    { name: 'n3', level: 'off', state: 'drained' },
  ]);
});

test('a node is draining until its drain has finished, and a task on a down node is unknown', (t) => {
  const nodes = [
    node('n1', { Spec: { Role: 'worker', Availability: 'drain' } }),
    node('n2', { Status: { State: 'down' } }),
  ];
  const operations = [{ Kind: 'drain', Object: { ID: 'n1', Name: 'n1' }, Progress: '' }];
  const cluster = clusterOf([], nodes, summarizeTasks([]), { operations });
  t.like(cluster.nodes[1], { name: 'n1', state: 'draining', level: 'busy' });
  const kept = shownTask(task('db', 'running', {}, 'n2'), cluster);
  t.deepEqual([kept.state, taskLevel(kept)], ['unknown', 'bad']);
  t.is(shownTask(task('db', 'running'), cluster).state, 'running');
  t.is(shownTask(task('db', 'complete', {}, 'n2'), cluster).state, 'complete');
});

test('a stack has the problems of its releases, although its services run', (t) => {
  const web = service('web', 1, 1);
  const Spec = { ...web.Spec, Labels: { 'com.docker.stack.namespace': 'shop' } };
  const problems = [problem({ Type: 'stack', ID: 'shop', Stack: 'shop' }, 'release 2 failed')];
  t.like(stacksOf(clusterOf([{ ...web, Spec }], [], summarizeTasks([]), { problems })), [
    { level: 'bad', reason: 'stack shop: release 2 failed' },
  ]);
});

test('sortedTasks() lists terminated tasks last, most recent first', (t) => {
  const tasks = [
    task('a', 'failed', { Timestamp: '1' }),
    task('a', 'failed', { Timestamp: '2' }),
    task('a', 'running', { Timestamp: '0' }),
    task('b', 'running', { Timestamp: '3' }),
  ];
  const names = new Map([
    ['a', 'web'],
    ['b', 'api'],
  ]);
  t.deepEqual(
    sortedTasks(tasks, (id) => names.get(id)).map(({ id }) => id.at(-1)),
    ['3', '0', '2', '1'],
  );
});

test('scaling or restarting a service preserves the rest of its spec', (t) => {
  const spec = { ...service('web', 1, 1).Spec, Labels: { a: 'b' } };
  t.like(scaledTo(spec, 4), { Mode: { Replicated: { Replicas: 4 } }, Labels: { a: 'b' } });
  t.like(withForceUpdate(withForceUpdate(spec)), {
    TaskTemplate: { ForceUpdate: 2 },
    Labels: { a: 'b' },
  });
  t.throws(() => scaledTo({ ...spec, Mode: { Global: {} } }, 2), {
    message: /global service cannot be scaled/,
  });
});

test('eventRow() describes what changed', (t) => {
  const event = { Type: 'service', Action: 'update', time: 1, timeNano: 1e9 };
  const Attributes = { name: 'web', 'replicas.old': '1', 'replicas.new': '3' };
  t.is(eventRow({ ...event, Actor: { ID: 'x', Attributes } }).text, 'web updated: replicas 1 → 3');
});

test("withSamples() plots the leader's history, with gaps where it has no readings", (t) => {
  const shown = { ServiceID: 'a', ServiceName: 'a', Replicas: 2, ReadyTasks: 2, SetByHand: false };
  const status = (startMs: number, Loads: (number | null)[]) => ({
    ...shown,
    Records: [],
    History: {
      Start: new Date(startMs).toISOString(),
      IntervalMs: 5_000,
      Replicas: Loads.map(() => 2),
      Metrics: [{ Name: 'cpu', Values: Loads, Loads }],
    },
  });
  const first = withSamples([], status(0, [0.5, null]));
  const second = withSamples(first, status(2, [0.5, null, 0.7]));
  const newLeader = withSamples(second, status(40_002, [0.9]));
  t.deepEqual(
    newLeader.map(({ atMs, tasks, load }) => [atMs, tasks, load]),
    [
      [2, 2, 0.5],
      [5_002, 2, undefined],
      [10_002, 2, 0.7],
      [25_002, undefined, undefined],
      [40_002, 2, 0.9],
    ],
  );
  t.false(withSamples(newLeader, status(3_600_000, [1])).some(({ load }) => load === 0.9));
});
