import test from 'ava';
import { NodeObserver } from '../../../../agent/cluster/node/observer.ts';
import { AssignmentSet } from '../../../../agent/cluster/task/assignment-set.ts';
import { localTasksOf } from '../../../../agent/cluster/task/local-tasks.ts';
import { Assignments } from '../../../../shared/gen/shoal/v1/dispatcher.ts';
import { Task, TaskState, TaskStatus } from '../../../../shared/gen/shoal/v1/objects.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

/** A service's only task. `local` and `waiting` are on this node. The host of a `lost` task does not answer probes. */
type Where = 'local' | 'waiting' | 'remote' | 'refusing' | 'lost';
type Service = readonly ['route' | 'port' | 'host-port' | 'private', Where];

function observerOf(...services: Service[]) {
  const isLocal = (where: Where) => where === 'local' || where === 'waiting';
  const changes = services.flatMap(([kind, where], index) => {
    const ids = { networkId: 'ingress', serviceId: `s${index}` };
    const vip = { ...ids, ...(kind === 'route' ? { http: { ports: [80] } } : { ports: [{}] }) };
    const endpoint = { ...ids, nodeId: isLocal(where) ? 'a' : where, address: where, ready: true };
    if (kind !== 'route' && kind !== 'port') return [];
    return [
      { key: `vip/${index}`, item: { item: { $case: 'vip' as const, value: vip } } },
      { key: `endpoint/${index}`, item: { item: { $case: 'endpoint' as const, value: endpoint } } },
    ];
  });
  const set = new AssignmentSet();
  set.apply(Assignments.fromPartial({ complete: true, changes }));
  const local = services.flatMap(([kind, where], index) => {
    const ports = kind === 'host-port' ? [{ publishMode: 'host' }] : [];
    const state = where === 'local' ? TaskState.RUNNING : TaskState.READY;
    const task = Task.fromPartial({ serviceId: `s${index}`, ports });
    const status = TaskStatus.fromPartial({ state, healthy: where === 'local' });
    return isLocal(where) ? [{ task, status, hasRunner: true }] : [];
  });
  const clock = new ManualClock();
  const connections: string[] = [];
  const observer = new NodeObserver({
    nodeId: 'a',
    tasks: {
      localTasks: () => local,
      reach: {
        items: () => set.items(),
        cutOffNodes: () => new Set(['lost']),
        isListed: () => false,
      },
    },
    connect: async ({ address }) => {
      connections.push(address);
      if (address !== 'remote') throw new Error('connection refused');
    },
    clock,
  });
  return { observer, clock, connections };
}

// biome-ignore format: a table
const CASES: [string, Service[], boolean][] = [
  ['that publishes nothing', [['private', 'waiting']], true],
  ['that runs the task of a route', [['route', 'local']], true],
  ['that reaches the task of a route', [['route', 'remote']], true],
  ['that serves only one of two routes', [['route', 'lost'], ['route', 'remote']], true],
  ['that reaches the host of a published port', [['port', 'remote']], true],
  ['that serves only a port in host mode', [['route', 'lost'], ['host-port', 'local']], true],
  ['whose own task of a route waits', [['route', 'waiting'], ['private', 'local']], false],
  ['whose task with a port in host mode waits', [['host-port', 'waiting']], false],
  ['whose routes and ports lead to a lost host', [['route', 'lost'], ['port', 'lost']], false],
  ['whose route leads to a task that has exited', [['route', 'refusing']], false],
];

for (const [what, services, isReady] of CASES) {
  test(`without a session, a node ${what} is ${isReady ? '' : 'not '}ready`, async (t) => {
    const { observer } = observerOf(...services);
    t.is((await observer.visitorProblem()) === undefined, isReady);
    observer.setConnected(true);
    t.is(await observer.visitorProblem(), undefined);
  });
}

test('frequent checks share one connection to each task', async (t) => {
  const { observer, clock, connections } = observerOf(['route', 'refusing']);
  await Promise.all([observer.visitorProblem(), observer.visitorProblem()]);
  await observer.visitorProblem();
  t.is(connections.length, 1);
  await clock.advance(1_000);
  await observer.visitorProblem();
  t.is(connections.length, 2);
});

test('a node is leaderless 10 s after its start, or as soon as it loses its session', async (t) => {
  const { observer, clock } = observerOf();
  const state = () => [observer.isLeaderless, observer.hasStartedAlone];
  t.deepEqual(state(), [false, false]);
  await clock.advance(10_000);
  t.deepEqual(state(), [true, true]);
  observer.setConnected(true);
  t.deepEqual(state(), [false, false]);
  observer.setConnected(false);
  t.deepEqual(state(), [true, false]);
});

test('the local tasks have no saved state RUNNING, and omit those that ended as intended', (t) => {
  const { RUNNING, SHUTDOWN, FAILED } = TaskState;
  const task = (id: string, desiredState: TaskState, state: TaskState, exitOf?: string) =>
    Task.fromPartial({ id, serviceId: 's', desiredState, status: { state }, exitOf });
  const assigned = [
    task('saved', RUNNING, RUNNING),
    task('crashed', RUNNING, RUNNING),
    task('stopping', SHUTDOWN, RUNNING),
    task('replaced', SHUTDOWN, FAILED),
    task('record', RUNNING, FAILED, 'crashed'),
  ];
  const reported = new Map([
    ['crashed', TaskStatus.fromPartial({ state: FAILED })],
    ['stopping', TaskStatus.fromPartial({ state: RUNNING })],
  ]);
  const local = localTasksOf(assigned, (id) => reported.has(id), reported);
  t.deepEqual(Object.fromEntries(local.map(({ task, status }) => [task.id, status?.state])), {
    saved: undefined,
    crashed: FAILED,
    stopping: RUNNING,
  });
});
