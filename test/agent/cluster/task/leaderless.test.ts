// Reboots a `TaskManager` with fakes, and checks what it starts and saves without a leader.
import test from 'ava';
import { AssignmentSet, valueOfKind } from '../../../../agent/cluster/task/assignment-set.ts';
import { TaskManager, type TaskManagerDeps } from '../../../../agent/cluster/task/manager.ts';
import type { DataPlane } from '../../../../agent/network/model/types.ts';
import {
  type AssignmentChange,
  type Assignments,
  Endpoint,
} from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { Secret, type Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { PARTITION_LABEL } from '../../../../shared/labels/names.ts';
import { isTerminal } from '../../../../shared/model/service/task-state.ts';
import { taskReason } from '../../../../shared/reasons/read.ts';
import { settle } from '../../../support/manual-clock.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import { message, routes, settings } from '../proxy/items.ts';
import { setUp, stopped, wanted } from './runner-set-up.ts';

const ID = 'container1';
const SECRET: AssignmentChange = {
  key: 'secret/s',
  item: { item: { $case: 'secret', value: Secret.fromPartial({ id: 's', spec: {} }) } },
};
const WITH_SECRET = { spec: { container: { image: 'web:1', secrets: [{ secretId: 's' }] } } };
const summary = (stoppedTaskIds: string[] = []) => ({
  revision: 1,
  stoppedTaskIds,
  expiredHosts: [],
});
const assigned = (value: Task): AssignmentChange => ({
  key: `task/${value.id}`,
  item: { item: { $case: 'task', value } },
});

/** Starts a task with a route, and saves the assignments, in which its endpoint has the given readiness. */
async function host(fields: Parameters<typeof wanted>[0] = {}, ready = true) {
  const parts = setUp();
  const { runtime, clock, reports } = parts;
  runtime.now = () => clock.now() + 1;
  parts.listening.add('80/tcp');
  const task = wanted({
    restartsInPlace: true,
    serviceId: 'web',
    networks: [{ networkId: 'in', addresses: ['10.0.0.1/24'] }],
    ...fields,
  });
  const endpoint = Endpoint.fromPartial({ networkId: 'in', taskId: 'task', nodeId: 'node', ready });
  const others: AssignmentChange[] = [
    SECRET,
    settings(),
    routes('web'),
    { key: 'endpoint/in/task', item: { item: { $case: 'endpoint', value: endpoint } } },
  ];
  const disk = {
    set: undefined as AssignmentSet | undefined,
    /** Delays or fails the writes. */
    onWrite: async (): Promise<void> => undefined,
  };
  const write = async (changes: Assignments) => {
    await disk.onWrite();
    disk.set ??= new AssignmentSet();
    disk.set.apply(changes);
    return true;
  };
  /** The readiness of the task's endpoint in each update of the proxy. */
  const proxied: (boolean | undefined)[] = [];
  const proxy = {
    isRunning: false,
    appliedRevision: Number.POSITIVE_INFINITY,
    onApplied: () => () => undefined,
    assignments(_: Assignments, { items }: { items(): Iterable<AssignmentChange> }) {
      const found = [...items()].find(({ key }) => key === 'endpoint/in/task');
      const now = valueOfKind('endpoint', found?.item)?.ready;
      if (proxied.length === 0 || now !== proxied.at(-1)) proxied.push(now);
    },
  };
  const ignore = () => undefined;
  const views = { setView: ignore, updateView: ignore, adopt: async () => undefined };
  const dataPlane = partialFake<DataPlane>(Object.assign(parts.dataPlane, views));
  let tasks: TaskManager;
  let stop = new AbortController();
  const start = async (extra: Partial<TaskManagerDeps>) => {
    const file = {
      load: async () => disk.set?.forDisk(),
      save: async (all: Assignments) => void (await write(all)),
      append: write,
      async remove() {
        disk.set = undefined;
      },
    };
    tasks = new TaskManager({ ...parts.deps, dataPlane, proxy, file, ...extra });
    stop = new AbortController();
    await tasks.adopt();
    void tasks.fallBackToSaved(stop.signal);
    await settle();
  };
  const assign = async (value: Task, complete = true) => {
    tasks.assignments(message(1, [...(complete ? others : []), assigned(value)], complete));
    await settle();
  };
  const wait = async (delayMs: number) => {
    await clock.advance(delayMs);
    await settle();
  };
  await start({ bootId: 'first' });
  await assign(task);
  await wait(500);
  const restart = async (extra: Partial<TaskManagerDeps>) => {
    stop.abort();
    tasks.endRestarts();
    if (extra.bootId !== 'first') runtime.end(ID, 137);
    await settle();
    for (const list of [runtime.log, reports, proxied]) list.length = 0;
    await start(extra);
  };
  return {
    ...parts,
    task,
    disk,
    proxy,
    proxied,
    assign,
    wait,
    restart,
    tasks: () => tasks,
    shutDown: () => stop.abort(),
    reboot: (extra: Partial<TaskManagerDeps> = {}) => restart({ bootId: 'second', ...extra }),
    hasStarted: () => runtime.log.includes('start'),
    hasEnded: () => reports.some(({ state }) => isTerminal(state)),
    reason: () => taskReason(reports.at(-1))?.code,
  };
}

for (const wasReady of [true, false])
  test(`a task that was saved with ready=${wasReady} gets traffic once it is ready again`, async (t) => {
    const { reboot, wait, hasStarted, reason, proxied } = await host({}, wasReady);
    await reboot();
    await wait(9_900);
    t.deepEqual([hasStarted(), reason(), proxied], [false, 'boot-seeks-leader', []]);
    await wait(200);
    t.deepEqual([hasStarted(), proxied], [true, [false, true]]);
  });

test('the start of shoald counts toward the search, but leaves 4 s of it', async (t) => {
  const { reboot, wait, hasStarted } = await host();
  await reboot({ uptimeMs: () => 60_000 });
  await wait(3_900);
  t.false(hasStarted());
  await wait(200);
  t.true(hasStarted());
});

test('a task that crashes gets no traffic until it is ready again, once the session is lost', async (t) => {
  const { tasks, runtime, wait, proxied } = await host({}, false);
  t.deepEqual(proxied, [false]);
  tasks().setConnected(false);
  runtime.end(ID, 1);
  await settle();
  t.deepEqual(proxied, [false, true, false]);
  await wait(200);
  t.deepEqual(proxied, [false, true, false, true]);
});

test('a leader admits a task at once, and a closed manager admits none', async (t) => {
  const { reboot, shutDown, assign, task, wait, hasStarted } = await host();
  await reboot();
  shutDown();
  await wait(60_000);
  t.false(hasStarted());
  await reboot();
  await assign(task);
  t.true(hasStarted());
});

test('a task with stop-after keeps its container until the leader confirms a heartbeat', async (t) => {
  const serviceLabels = { [PARTITION_LABEL]: 'stop-after 20s' };
  const { reboot, assign, task, tasks, wait, hasStarted, hasEnded, reason, clock } = await host({
    serviceLabels,
  });
  // The guard of the first boot would not survive a real reboot.
  tasks().seen(clock.monotonicMs() + 1e9);
  await reboot();
  await wait(60_000);
  await assign(task);
  t.deepEqual([hasStarted(), hasEnded(), reason()], [false, false, 'boot-partition-policy']);
  tasks().seen(clock.monotonicMs());
  await settle();
  t.true(hasStarted());
  await wait(21_000);
  await wait(15_000);
  t.true(hasEnded());
});

test("a task with a secret waits on a worker, and starts when its host's manager responds", async (t) => {
  const { reboot, wait, hasStarted, reason } = await host(WITH_SECRET);
  await reboot();
  await wait(11_000);
  t.is(reason(), 'boot-secret-missing');
  let isUp = false;
  await reboot({
    readOwnItems: async () => {
      if (!isUp) throw new Error('the manager is starting');
      return { summary: summary(), changes: [SECRET] };
    },
  });
  await wait(29_000);
  t.is(reason(), 'boot-seeks-leader');
  await wait(2_000);
  t.is(reason(), 'boot-secret-missing');
  isUp = true;
  await wait(2_000);
  t.true(hasStarted());
});

test("a stop in the store of the host's manager, or a retired volume, keeps a task from starting", async (t) => {
  const localVolumes = { uses: [{ name: 'data', copyId: 'a' }] };
  const { reboot, wait, hasStarted, reason } = await host({ localVolumes });
  await reboot({ readOwnItems: async () => ({ summary: summary(['task']), changes: [] }) });
  await wait(11_000);
  t.is(reason(), 'boot-not-wanted');
  await reboot({ volumeCopies: partialFake({ restartProblem: async () => 'it has moved' }) });
  await wait(11_000);
  t.deepEqual([hasStarted(), reason()], [false, 'boot-volume-outdated']);
});

test("a restarted shoald configures a running proxy only if that loses none of a leader's items", async (t) => {
  const { restart, wait, proxy, proxied } = await host();
  proxy.isRunning = true;
  await restart({ bootId: 'first', diskState: () => 'confirmed' });
  await wait(60_000);
  t.deepEqual(proxied, []);
  await restart({ bootId: 'first', diskState: () => 'unchecked' });
  await wait(11_000);
  t.deepEqual(proxied, [true]);
});

for (const cause of ['a stop', 'a final exit'])
  test(`${cause} is reported only when no reboot can start the task`, async (t) => {
    const spec = { container: { image: 'web:1' }, restart: { condition: 'on-failure' } };
    const { disk, assign, task, runtime, wait, hasEnded } = await host({ spec });
    const written = Promise.withResolvers<void>();
    disk.onWrite = () => written.promise;
    if (cause === 'a stop') await assign(stopped(task), false);
    runtime.end(ID, 0);
    await wait(5_000);
    t.false(hasEnded());
    written.resolve();
    await settle();
    t.true(hasEnded());
    t.false(disk.set?.tasks().some(({ desiredState }) => desiredState === TaskState.RUNNING));
  });

test('a task that takes over a volume waits until the stop of its predecessor is saved', async (t) => {
  const mounts = [{ type: 'volume', source: 'data', target: '/data' }];
  const { disk, assign, task, runtime, wait, hasStarted } = await host({
    spec: { container: { image: 'web:1', mounts } },
  });
  const written = Promise.withResolvers<void>();
  disk.onWrite = () => written.promise;
  await assign(stopped(task), false);
  runtime.end(ID, 0);
  await wait(5_000);
  runtime.log.length = 0;
  await assign({ ...task, id: 'next' }, false);
  t.false(hasStarted());
  written.resolve();
  await settle();
  t.true(hasStarted());
});

test('the assignments are deleted if a stop cannot be saved', async (t) => {
  const { disk, assign, task } = await host();
  disk.onWrite = () => Promise.reject(new Error('no space left on device'));
  await assign(task, false);
  t.truthy(disk.set);
  await assign(stopped(task), false);
  t.is(disk.set, undefined);
});

test('close() saves the changes that are still delayed', async (t) => {
  const { disk, assign, task, tasks } = await host();
  await assign({ ...task, specVersion: 7 }, false);
  await tasks().close();
  t.is(disk.set?.tasks()[0]?.specVersion, 7);
});
