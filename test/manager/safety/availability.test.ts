import test from 'ava';
import { StopBudget } from '../../../manager/safety/availability.ts';
import type { StopCause } from '../../../manager/safety/causes.ts';
import { grantStop } from '../../../manager/safety/grant.ts';
import { rebootInterruptions, rebootRefusal } from '../../../manager/safety/reboot.ts';
import { moveTransfer } from '../../../manager/safety/transfers.ts';
import { grantMove } from '../../../manager/safety/volume-move.ts';
import { taskDesiredStateAction } from '../../../manager/store/desired-state.ts';
import {
  LocationMove,
  MovePhase,
  NodeAvailability,
  NodeState,
  Release,
  type Service,
  type Task,
  TaskState,
  VolumeLocation,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { LIFECYCLE_LABEL, STACK_LABEL } from '../../../shared/labels/names.ts';
import { reasonText } from '../../../shared/reasons/text.ts';
import { clusterFixture, taskOf } from '../../support/objects.ts';
import { applyDirect } from '../../support/store.ts';
import {
  database,
  hosts,
  mounting,
  type Objects,
  READY,
  readyOn,
  replicas,
  type Spec,
  storeOf,
} from './support.ts';

const STATELESS: Spec = { task: { container: { image: 'web:1' } } };
const GLOBAL: Spec = { mode: { $case: 'global', value: {} } };
const DRAINED = { availability: NodeAvailability.DRAIN };
const h3Down = { node: hosts({ h3: { status: { state: NodeState.DOWN } } }) };
const inPhase = (phase: string) => ({ node: hosts({ h3: { maintenance: { phase } } }) });
const moving = (phase: MovePhase) => ({
  location: [
    VolumeLocation.fromPartial({
      id: 'data-3',
      volume: 'data-3',
      nodeId: 'h3',
      bindings: [{ service: 'db', slot: 3 }],
      move: { id: 'm', phase, toNodeId: 'h2' },
    }),
  ],
});
const third = (change: Partial<Task> | object) => (service: Service) => [
  ...readyOn(service).slice(0, 2),
  taskOf(service, { slot: 3, nodeId: 'h3', status: READY, ...change }),
];
const plus = (fields: object) => (service: Service) => [
  ...readyOn(service),
  taskOf(service, fields),
];

type Case = Readonly<{
  cause?: StopCause;
  spec?: Spec;
  fields?: Partial<Service>;
  objects?: Objects;
  tasks?: (service: Service) => Task[];
}>;

/** Returns why the task on h1 cannot stop. */
function refusalOf({ cause = 'drain', spec, fields, objects, tasks = readyOn }: Case) {
  const service = database(spec, fields);
  const store = storeOf({ service: [service], task: tasks(service), ...objects });
  const stopping = [...store.tasksOfNode('h1')];
  const refusal = new StopBudget(store, service).refusal(cause, stopping);
  return refusal && reasonText(refusal);
}

const REFUSED: Record<string, Case> = {
  "another member's node is down": { objects: h3Down },
  'another member is not ready': { tasks: third({ status: { state: TaskState.RUNNING } }) },
  'another member is pending': {
    tasks: third({ nodeId: '', status: { state: TaskState.PENDING } }),
  },
  'another member is being stopped': { tasks: third({ desiredState: TaskState.SHUTDOWN }) },
  'another member has no task': { tasks: (service) => readyOn(service, ['h1', 'h2']) },
  'a reboot has been granted': { objects: inPhase('stopping') },
  'two members share the node': {
    cause: 'reboot',
    tasks: (service) => readyOn(service, ['h1', 'h1', 'h2']),
  },
  'its start-first replacement is not ready': {
    objects: h3Down,
    tasks: plus({ slot: 1, nodeId: 'h2', status: { state: TaskState.RUNNING } }),
  },
  'the spare member is about to be scaled away': {
    spec: replicas(2),
    objects: inPhase('stopping'),
  },
  'a reboot would stop a second replica without data': {
    cause: 'reboot',
    spec: STATELESS,
    objects: h3Down,
  },
  'a preemption would stop a second replica without data': {
    cause: 'preemption',
    spec: STATELESS,
    objects: h3Down,
  },
  'an update would stop a second member with a writable bind': {
    cause: 'update',
    spec: mounting('bind', '/srv/db'),
    objects: h3Down,
  },
  'a global service with data has a node that is down': {
    cause: 'reboot',
    spec: GLOBAL,
    objects: h3Down,
  },
  'the override was for an earlier update': {
    cause: 'update',
    fields: { downtimeSpecVersion: 0 },
    objects: h3Down,
  },
  'the override was for the update, not for the drain': {
    fields: { downtimeSpecVersion: 1 },
    objects: h3Down,
  },
  'the other nodes are drained, but have members': {
    cause: 'reboot',
    objects: {
      node: hosts({
        h2: { spec: DRAINED },
        h3: { spec: DRAINED, status: { state: NodeState.DOWN } },
      }),
    },
  },
  'the rollback has a lower parallelism': {
    cause: 'update',
    spec: { update: { parallelism: 2 }, rollback: { parallelism: 1 } },
    fields: {
      updateStatus: { state: 'rollback_started', message: '', startedAtMs: 0, completedAtMs: 0 },
    },
    objects: h3Down,
  },
};

const ALLOWED: Record<string, Case> = {
  'all members are ready': {},
  'a reboot has only begun to move tasks': { objects: inPhase('moving') },
  'a volume is only being copied': { objects: moving(MovePhase.COPYING) },
  'the parallelism is 2': { spec: { update: { parallelism: 2 } }, objects: h3Down },
  'the parallelism is 0': {
    spec: { update: { parallelism: 0 } },
    tasks: (service) => readyOn(service, ['h1']),
  },
  'it is the only replica': { spec: replicas(1), tasks: (service) => readyOn(service, ['h1']) },
  'it is not ready itself': {
    tasks: (service) => [taskOf(service, { nodeId: 'h1', status: { state: TaskState.RUNNING } })],
  },
  'its start-first replacement is ready': {
    objects: h3Down,
    tasks: plus({ slot: 1, nodeId: 'h2', status: READY }),
  },
  'a service without data is drained': { spec: STATELESS, objects: h3Down },
  'a service without data is updated': { cause: 'update', spec: STATELESS, objects: h3Down },
  'the only bind is read-only': { spec: mounting('bind', '/etc/localtime', true), objects: h3Down },
  'the only bind is a socket': { spec: mounting('bind', '/var/run/docker.sock'), objects: h3Down },
  'the only bind is a system file': { spec: mounting('bind', '/etc/localtime'), objects: h3Down },
  'the volume is a cache': {
    spec: { labels: { 'shoal.place-volume': 'ignore' } },
    objects: h3Down,
  },
  'a global service without data has a node that is down': {
    cause: 'reboot',
    spec: { ...GLOBAL, ...STATELESS },
    objects: h3Down,
  },
  'no other node can run the service': {
    cause: 'reboot',
    spec: {
      task: { ...mounting('bind', '/srv').task, placement: { constraints: ['node.id==h1'] } },
    },
    tasks: (service) => readyOn(service, ['h1', 'h1', 'h1']),
  },
  'the drain allows downtime': {
    objects: {
      node: hosts({
        h1: { spec: { ...DRAINED, allowDowntime: true } },
        h3: { status: { state: NodeState.DOWN } },
      }),
    },
  },
  'the update allows downtime': {
    cause: 'update',
    fields: { downtimeSpecVersion: 1 },
    objects: h3Down,
  },
  'the release allows downtime': {
    cause: 'update',
    spec: { labels: { [STACK_LABEL]: 'shop' } },
    objects: {
      ...h3Down,
      release: [
        Release.fromPartial({
          id: 'shop/1',
          stack: 'shop',
          state: 'deploying',
          allowDowntime: true,
        }),
      ],
    },
  },
  'the reboot allows downtime': {
    cause: 'reboot',
    objects: {
      ...h3Down,
      cluster: [
        clusterFixture({
          maintenance: { plan: { state: 'running', spec: { allowDowntime: true } } },
        }),
      ],
    },
  },
};

for (const [situation, given] of Object.entries(REFUSED)) {
  test(`a member cannot stop if ${situation}`, (t) => {
    t.regex(
      refusalOf(given) ?? '',
      /^service db would have \d of \d replicas ready.*--allow-downtime/,
    );
  });
}

for (const [situation, given] of Object.entries(ALLOWED)) {
  test(`a member can stop if ${situation}`, (t) => {
    t.is(refusalOf(given), undefined);
  });
}

test('a refusal names the numbers and the command that overrides it', (t) => {
  t.is(
    refusalOf({ objects: h3Down }),
    'service db would have 1 of 3 replicas ready, but needs 2, and db.3 is unavailable (to override, run "shoal node drain h1 --allow-downtime")',
  );
});

test('of two permissions that were decided on the same state, only the first commits', (t) => {
  const service = database();
  const task = readyOn(service);
  const store = storeOf({ service: [service], task });
  const transactions = task
    .slice(0, 2)
    .map((one) => [
      ...(grantStop(store, 'volume-move', [one]).actions ?? []),
      taskDesiredStateAction(one.id, TaskState.SHUTDOWN),
    ]);
  for (const actions of transactions) applyDirect(store, actions);
  t.deepEqual(
    task.map(({ id }) => store.get('task', id)?.desiredState),
    [TaskState.SHUTDOWN, TaskState.RUNNING, TaskState.RUNNING],
  );
  t.truthy(grantStop(store, 'volume-move', task.slice(1, 2)).refusal);
});

test('a volume move does not stop a Compose task that may be initializing its data', (t) => {
  const refusal = (labels: Record<string, string>, status: { state: TaskState }) => {
    const service = database({ ...replicas(1), labels });
    const tasks = [taskOf(service, { slot: 1, nodeId: 'h1', serviceLabels: labels, status })];
    const store = storeOf({ service: [service], task: tasks });
    const members = [{ service, slot: 1, tasks, volumes: ['data-1'] }];
    const set = { members, locations: [], policy: 'follow' } as const;
    return grantMove(
      store,
      set,
      moveTransfer(store, VolumeLocation.create(), LocationMove.create(), set),
    ).refusal;
  };
  const [compose, starting] = [{ [LIFECYCLE_LABEL]: 'compose' }, { state: TaskState.STARTING }];
  t.deepEqual(refusal(compose, starting), { code: 'service-initializing', service: 'db' });
  t.is(refusal(compose, READY), undefined);
  t.is(refusal({}, starting), undefined);
});

test('the preview of a reboot lists the services that lose replicas', (t) => {
  const services = [
    database(),
    database({ name: 'single', ...replicas(1), ...mounting('bind', '/srv') }),
    database({ name: 'stop-first', ...replicas(2), ...STATELESS }),
    database({
      name: 'start-first',
      ...replicas(2),
      ...STATELESS,
      update: { order: 'start-first', parallelism: 1 },
    }),
  ];
  const places = [['h1', 'h2', 'h3'], ['h1'], ['h1', 'h1'], ['h1', 'h1']];
  const store = storeOf({
    service: services,
    task: services.flatMap((one, i) => readyOn(one, places[i])),
  });
  const [h1] = hosts();
  if (h1 === undefined) throw new Error('no node');
  t.is(rebootRefusal(store, h1, []), undefined);
  t.deepEqual(rebootInterruptions(store, h1, []), [
    { serviceName: 'db', replicas: 3, stoppedTasks: 1, remainingReplicas: 2, waitsForNode: true },
    {
      serviceName: 'single',
      replicas: 1,
      stoppedTasks: 1,
      remainingReplicas: 0,
      waitsForNode: true,
    },
    {
      serviceName: 'stop-first',
      replicas: 2,
      stoppedTasks: 1,
      remainingReplicas: 1,
      waitsForNode: false,
    },
  ]);
});

test('the budget guards no task of a job, or of a service whose parallelism is unlimited', (t) => {
  const guards = (spec: Spec) => {
    const service = database(spec);
    const task = readyOn(service);
    const budget = new StopBudget(storeOf({ service: [service], task }), service);
    return task.some((one) => budget.guards('backup', one));
  };
  t.true(guards({}));
  t.false(guards({ update: { parallelism: 0 } }));
  t.false(guards({ mode: { $case: 'replicatedJob', value: { maxConcurrent: 3 } } }));
});
