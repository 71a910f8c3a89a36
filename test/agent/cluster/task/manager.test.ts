import test from 'ava';
import { TaskManager } from '../../../../agent/cluster/task/manager.ts';
import { formerListeners } from '../../../../agent/cluster/task/predecessors.ts';
import { HealthStore } from '../../../../agent/containers/common/health-store.ts';
import { VolumeClaims } from '../../../../agent/containers/common/volume-claims.ts';
import type { Runtime } from '../../../../agent/containers/runtime/types.ts';
import type { Images } from '../../../../agent/image/types.ts';
import type { DataPlane, LocalTask } from '../../../../agent/network/model/types.ts';
import { type AssignmentChange, Assignments } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { type Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { SERVICE_ID_LABEL, TASK_ID_LABEL } from '../../../../shared/labels/names.ts';
import { silentLog } from '../../../../shared/log.ts';
import { containerConfig, containerEndpoint } from '../../../support/container-config.ts';
import { fakeHostNetworks } from '../../../support/fake-bridge-kernel.ts';
import { ManualClock, settle } from '../../../support/manual-clock.ts';
import { taskFixture } from '../../../support/objects.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import { FakeDataPlane, FakeImages, FakeRuntime, stateOf } from './fakes.ts';

function manager(
  runtime: FakeRuntime,
  deps: {
    clock?: ManualClock;
    save?: () => Promise<void>;
    adopt?: (tasks: readonly LocalTask[]) => Promise<void>;
    dataPlane?: FakeDataPlane;
    newContainerId?: () => string;
  } = {},
): TaskManager {
  const { clock = new ManualClock(), save = async () => undefined } = deps;
  const { dataPlane = new FakeDataPlane() } = deps;
  return new TaskManager({
    hostNetworks: fakeHostNetworks(),
    runtime: partialFake<Runtime>(runtime),
    images: partialFake<Images>(new FakeImages()),
    gate: { admit: async () => undefined },
    dataPlane: partialFake<DataPlane>(
      Object.assign(dataPlane, {
        setView: () => undefined,
        adopt: deps.adopt ?? (async () => undefined),
      }),
    ),
    volumes: {
      ensure: async (name) => ({ name, mountpoint: name }),
      removeAnonymous: async () => undefined,
    },
    volumeClaims: new VolumeClaims(),
    portReader: () => async () => new Set<string>(),
    checkPort: async () => 'responded',
    pendingInput: async () => 'none',
    isEmpty: async () => false,
    hasNewFiles: async () => false,
    openFiles: async () => [],
    health: new HealthStore(),
    hostNames: async () => ({ resolvConf: '', hosts: '' }),
    host: {
      nodeId: 'node',
      hostname: 'h1',
      architecture: 'x86_64',
      os: 'linux',
      address: '192.0.2.10',
    },
    file: { load: async () => undefined, save, append: async () => false },
    newContainerId: deps.newContainerId ?? (() => 'new'),
    registryAuth: () => undefined,
    report: () => undefined,
    clock,
    log: silentLog,
  });
}

test('a node that leaves before it receives assignments removes its task containers', async (t) => {
  const runtime = new FakeRuntime();
  const config = (id: string, labels: Record<string, string>) =>
    containerConfig('true', { id, labels });
  runtime.put({ config: config('task', { [TASK_ID_LABEL]: 't1' }), state: stateOf('running') });
  runtime.put({ config: config('other', {}), state: stateOf('running') });
  const tasks = manager(runtime);
  await tasks.adopt();
  t.is((await runtime.list()).length, 2, 'until somebody says that it is over');
  await tasks.removeAll();
  t.deepEqual([...runtime.lives.keys()], ['other']);
});

test('adopt() waits for the data plane only if there is something to adopt', async (t) => {
  const runtime = new FakeRuntime();
  const hasAdopted = async () => {
    let isDone = false;
    void manager(runtime, { adopt: () => new Promise(() => undefined) })
      .adopt()
      .then(() => {
        isDone = true;
      });
    await settle();
    return isDone;
  };
  t.true(await hasAdopted());
  const config = containerConfig('true', { id: 'task', labels: { [TASK_ID_LABEL]: 't1' } });
  runtime.put({ config, state: stateOf('running') });
  t.false(await hasAdopted());
});

test('adopt() keeps the networks of every container that has not exited', async (t) => {
  const runtime = new FakeRuntime();
  for (const status of ['created', 'running', 'paused', 'exited', 'dead'] as const) {
    const config = containerConfig('true', {
      id: status,
      labels: { [TASK_ID_LABEL]: status },
      network: { mode: 'netns', path: '', endpoints: [] },
    });
    runtime.put({ config, state: stateOf(status) });
  }
  const adopted: string[] = [];
  const adopt = async (tasks: readonly LocalTask[]) => {
    adopted.push(...tasks.map(({ taskId }) => taskId));
  };
  await manager(runtime, { adopt }).adopt();
  t.deepEqual(adopted, ['created', 'running', 'paused']);
});

test("an adopted task with the host's network or without one is not on the data plane", async (t) => {
  const runtime = new FakeRuntime();
  const networks = [
    { mode: 'host' },
    { mode: 'none' },
    { mode: 'netns', path: '', endpoints: [] },
  ] as const;
  for (const network of networks) {
    const labels = { [TASK_ID_LABEL]: network.mode };
    const config = containerConfig('true', { id: network.mode, labels, network });
    runtime.put({ config, state: stateOf('running') });
  }
  const adopted = new Set<string>();
  const adopt = async (tasks: readonly LocalTask[]) => {
    for (const { taskId } of tasks) adopted.add(taskId);
  };
  const tasks = manager(runtime, { adopt });
  await tasks.adopt();
  const changes = networks.map(({ mode: id }): AssignmentChange => {
    const value = taskFixture({ id, serviceId: 'web' });
    return { key: `task/${id}`, item: { item: { $case: 'task', value } } };
  });
  tasks.assignments(Assignments.fromPartial({ complete: true, revision: 1, changes }));
  await settle();
  t.deepEqual([...adopted], ['netns']);
});

test('measured() returns only the tasks of services that are sampled', async (t) => {
  const tasks = manager(new FakeRuntime());
  await tasks.adopt();
  const task = (id: string, serviceId: string): AssignmentChange => ({
    key: `task/${id}`,
    item: { item: { $case: 'task', value: taskFixture({ id, serviceId }) } },
  });
  const assign = (complete: boolean, changes: AssignmentChange[]) =>
    tasks.assignments(Assignments.fromPartial({ complete, revision: 1, changes }));
  assign(true, [task('t1', 'web'), task('t2', 'web'), task('t3', 'db')]);
  t.deepEqual(tasks.measured(), []);
  const sampling = { serviceId: 'web', resources: true, requests: false };
  assign(false, [{ key: 'sampling/web', item: { item: { $case: 'sampling', value: sampling } } }]);
  t.deepEqual(
    tasks.measured().map(({ containerId: _, ...rest }) => rest),
    ['t1', 't2'].map((taskId) => ({ taskId, ...sampling })),
  );
  assign(false, [{ key: 'sampling/web' }]);
  t.deepEqual(tasks.measured(), []);
  await tasks.removeAll();
});

test('assignments are not saved after removeAll()', async (t) => {
  const clock = new ManualClock();
  const written = Promise.withResolvers<void>();
  let saves = 0;
  const save = () => {
    saves++;
    return written.promise;
  };
  const tasks = manager(new FakeRuntime(), { clock, save });
  await tasks.adopt();
  tasks.assignments(Assignments.fromPartial({ complete: true, revision: 1 }));
  await clock.advance(600);
  t.is(saves, 1);
  tasks.assignments(Assignments.fromPartial({ appliesTo: 1, resultsIn: 2, revision: 2 }));
  let isDone = false;
  const done = tasks.removeAll().then(() => {
    isDone = true;
  });
  await settle();
  t.false(isDone, 'one is being written');
  written.resolve();
  await done;
  await clock.advance(600);
  t.is(saves, 1);
});

test('a container missing from the saved assignments keeps its networks and gets its ports later', async (t) => {
  const runtime = new FakeRuntime();
  const endpoint = (networkId: string, address: string) => ({ networkId, address });
  const config = containerConfig('true', {
    id: 'c1',
    hostname: 'web',
    labels: { [TASK_ID_LABEL]: 't1', [SERVICE_ID_LABEL]: 'web' },
    mounts: [],
    network: {
      mode: 'netns',
      path: '',
      endpoints: [containerEndpoint(endpoint('front', '10.0.1.9/24'))],
    },
  });
  runtime.put({ config, state: stateOf('running') });
  const adopted: (readonly LocalTask[])[] = [];
  const adopt = async (tasks: readonly LocalTask[]) => {
    adopted.push(tasks);
  };
  const tasks = manager(runtime, { adopt });
  await tasks.adopt();
  const attachments = [endpoint('front', '10.0.1.9/24')];
  const known = { taskId: 't1', serviceId: 'web', hostname: 'web', attachments, hostPorts: [] };
  t.deepEqual(adopted, [[known]]);
  const ports = [
    { name: '', protocol: 'tcp', targetPort: 80, publishedPort: 8080, publishMode: 'host' },
  ];
  const value = taskFixture({ id: 't1', serviceId: 'web', ports });
  const changes = [{ key: 'task/t1', item: { item: { $case: 'task' as const, value } } }];
  tasks.assignments(Assignments.fromPartial({ complete: true, revision: 1, changes }));
  t.deepEqual(
    adopted[1]?.map(({ taskId, hostPorts }) => ({ taskId, hostPorts })),
    [{ taskId: 't1', hostPorts: ports }],
  );
  await tasks.removeAll();
});

test('a lost host stops its tasks after its data plane catches up, or after a timeout', async (t) => {
  for (const isShown of [true, false]) {
    const runtime = new FakeRuntime();
    const clock = new ManualClock();
    const dataPlane = new FakeDataPlane();
    const tasks = manager(runtime, { clock, dataPlane });
    await tasks.adopt();
    const assign = (revision: number, desiredState: TaskState) => {
      const status = { state: TaskState.ASSIGNED };
      const spec = { container: { image: 'web:1' } };
      const value = taskFixture({ id: 't1', serviceId: 'web', spec, desiredState, status });
      const changes = [{ key: 'task/t1', item: { item: { $case: 'task' as const, value } } }];
      tasks.assignments(Assignments.fromPartial({ complete: true, revision, changes }));
    };
    assign(1, TaskState.RUNNING);
    await settle();
    t.is(runtime.log.at(-1), 'start');
    dataPlane.appliedRevision = 1;
    assign(7, TaskState.SHUTDOWN);
    await clock.advance(5_000);
    t.is(runtime.log.at(-1), 'start', 'clients are still led to it');
    if (isShown) dataPlane.apply(7);
    else await clock.advance(5_000);
    await settle();
    t.true(runtime.log.includes('kill 15'));
    await tasks.removeAll();
  }
});

const { SHUTDOWN, REMOVE } = TaskState;

for (const [what, stop, next, readOnly, waits] of [
  ['an earlier task of its slot', SHUTDOWN, {}, false, true],
  ['a task of a removed service', REMOVE, { serviceName: 'postgres' }, false, true],
  ['another replica', SHUTDOWN, { slot: 2 }, false, false],
  ['a task of a service that stays', SHUTDOWN, { serviceName: 'backup' }, false, false],
  ['an earlier task that only reads', SHUTDOWN, {}, true, false],
] as const) {
  test(`a task ${waits ? 'waits for' : 'starts beside'} ${what} that is stopping on its volume`, async (t) => {
    const runtime = new FakeRuntime();
    runtime.diesOf.delete(15);
    const clock = new ManualClock();
    const ids = ['old', 'new'];
    const tasks = manager(runtime, { clock, newContainerId: () => ids.shift() ?? '' });
    await tasks.adopt();
    const mounts = [{ type: 'volume', source: 'data', target: '/data', readOnly }];
    const assign = (...list: Parameters<typeof taskFixture>[0][]) => {
      const changes = list.map((fields) => {
        const spec = { container: { image: 'db:1', mounts } };
        const status = { state: TaskState.ASSIGNED };
        const value = taskFixture({ serviceId: 'id', serviceName: 'db', spec, status, ...fields });
        return { key: `task/${value.id}`, item: { item: { $case: 'task' as const, value } } };
      });
      tasks.assignments(Assignments.fromPartial({ complete: true, changes }));
    };
    const statusOf = (id: string) => runtime.lives.get(id)?.container.state.status;
    assign({ id: 't1' });
    await settle();
    assign({ id: 't2', ...next }, { id: 't1', desiredState: stop });
    await clock.advance(1_000);
    t.deepEqual(['old', 'new'].map(statusOf), ['running', waits ? 'created' : 'running']);
    runtime.end('old', 0);
    await clock.advance(1_000);
    t.is(statusOf('new'), 'running');
  });
}

test('a task waits for the address that the stopping task of its slot has on a node-local network', (t) => {
  const on = (slot: number, addresses: string[] = []) =>
    taskFixture({ serviceName: 'dns', slot, networks: [{ networkId: 'lan', addresses }] });
  const awaits = (task: Task, old: Task) =>
    formerListeners(task, [{ task: old, isRemoved: false, released: Promise.resolve() }]).length;
  t.is(awaits(on(1), on(1)), 1);
  t.is(awaits(on(1), on(2)), 0);
  t.is(awaits(on(1, ['10.0.1.2/24']), on(1, ['10.0.1.3/24'])), 0);
});

test('a task attaches its networks only after a stopping task has released its host port', async (t) => {
  const runtime = new FakeRuntime();
  runtime.diesOf.delete(15);
  const clock = new ManualClock();
  const ids = ['old', 'new'];
  const tasks = manager(runtime, { clock, newContainerId: () => ids.shift() ?? '' });
  await tasks.adopt();
  const ports = [{ protocol: 'tcp', targetPort: 80, publishedPort: 80, publishMode: 'host' }];
  const change = (id: string, desiredState: TaskState) => {
    const value = taskFixture({
      id,
      serviceId: 'web',
      ports,
      desiredState,
      status: { state: TaskState.ASSIGNED },
    });
    return { key: `task/${id}`, item: { item: { $case: 'task' as const, value } } };
  };
  tasks.assignments(
    Assignments.fromPartial({ complete: true, changes: [change('t1', TaskState.RUNNING)] }),
  );
  await settle();
  const changes = [change('t2', TaskState.RUNNING), change('t1', SHUTDOWN)];
  tasks.assignments(Assignments.fromPartial({ complete: true, changes }));
  await clock.advance(1_000);
  t.deepEqual([...runtime.lives.keys()], ['old']);
  runtime.end('old', 0);
  await clock.advance(1_000);
  t.is(runtime.lives.get('new')?.container.state.status, 'running');
});
