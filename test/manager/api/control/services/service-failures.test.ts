import test from 'ava';
import { usageNodes } from '../../../../../manager/api/control/nodes/usage-nodes.ts';
import { readableService } from '../../../../../manager/api/control/permissions/readable-service.ts';
import { serviceFailures } from '../../../../../manager/api/control/services/service-failures.ts';
import { Store } from '../../../../../manager/store/store.ts';
import type { ReadView } from '../../../../../manager/store/types.ts';
import { SOCKET_CALLER } from '../../../../../shared/access/caller.ts';
import { type Task, TaskState } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { errorFields } from '../../../../../shared/reasons/write.ts';
import { controlFixture } from '../../../../support/control.ts';
import {
  nodeFixture,
  serviceFixture,
  taskOf,
  taskSpecFixture,
} from '../../../../support/objects.ts';

const NOW_MS = 100_000_000;
const web = serviceFixture({ spec: { name: 'web' } });
const { COMPLETE, FAILED, READY, REJECTED, REMOVE, RUNNING, SHUTDOWN } = TaskState;

function task(ageMs: number, state: TaskState, desiredState: TaskState, fields = {}): Task {
  const atMs = NOW_MS - ageMs;
  return taskOf(web, {
    slot: 1,
    meta: { createdAtMs: atMs },
    status: { state, atMs },
    desiredState,
    ...fields,
  });
}

/** The tasks bypass the store, which would replace their creation times. */
function failuresOf(...tasks: Task[]) {
  const store = new Store({});
  const view = { get: store.get.bind(store), tasksOfService: () => tasks };
  return serviceFailures(view as unknown as ReadView, web, NOW_MS);
}

const failed = (ageMs: number, fields = {}) => task(ageMs, FAILED, SHUTDOWN, fields);
const delayed = { startNotBeforeMs: NOW_MS + 25_000 };
const onFailure = { spec: taskSpecFixture({ restart: { condition: 'on-failure' } }) };
const limited = { spec: taskSpecFixture({ restart: { maxAttempts: 1 } }) };
const DAY_MS = 86_400_000;

const OUTCOMES: Record<string, [tasks: Task[], outcome: string | undefined]> = {
  'a delayed replacement': [[failed(9_000), task(5_000, READY, READY, delayed)], 'waiting'],
  'a task that was rejected during its delay': [[task(5_000, REJECTED, READY, delayed)], 'waiting'],
  'a replacement after its delay': [[failed(9_000), task(5_000, READY, RUNNING)], 'starting'],
  'a recent recovery': [[failed(9_000), task(5_000, RUNNING, RUNNING)], 'running'],
  'an old recovery': [[failed(DAY_MS), task(5_000, RUNNING, RUNNING)], undefined],
  'an old failure after the last attempt': [[failed(DAY_MS, limited)], 'abandoned'],
  'a failure that needs no replacement': [[failed(9_000)], 'stopped'],
  'a failed replacement of a running task': [
    [task(9_000, RUNNING, RUNNING), failed(5_000, limited)],
    'kept',
  ],
  'an old failed replacement of a running task': [
    [task(2 * DAY_MS, RUNNING, RUNNING), failed(DAY_MS)],
    undefined,
  ],
  'a failure of an earlier job run': [[failed(DAY_MS, { jobIteration: 1 })], undefined],
  'a successful retry': [[failed(9_000), task(5_000, COMPLETE, SHUTDOWN, onFailure)], 'completed'],
  'an expected exit': [[task(5_000, COMPLETE, SHUTDOWN, onFailure)], undefined],
  'an unexpected exit with code 0': [
    [task(9_000, COMPLETE, SHUTDOWN), task(5_000, READY, READY, delayed)],
    'waiting',
  ],
  'a removed replica': [[task(5_000, FAILED, REMOVE)], undefined],
};
for (const [title, [tasks, outcome]] of Object.entries(OUTCOMES)) {
  test(`serviceFailures() reports ${title} as ${outcome ?? 'no failure'}`, (t) => {
    t.is(failuresOf(...tasks).slots[0]?.outcome, outcome);
  });
}

test('serviceFailures() reports the backoff, and whether older failures were deleted', (t) => {
  const next = task(5_000, READY, READY, delayed);
  const complete = failuresOf(failed(9_000), failed(6_000), next);
  t.like(complete, { failures: 2, truncated: false });
  t.like(complete.slots[0], { backoffMs: 30_000, nextAttemptAtMs: NOW_MS + 25_000 });
  t.true(failuresOf(failed(9_000, { startNotBeforeMs: 1 }), next).truncated);
});

test('serviceFailures() lists five slots, with unrecovered ones first', (t) => {
  const recovered = [2, 3, 4, 5, 6, 7].flatMap((slot) => [
    failed(slot * 1000, { slot }),
    task(0, RUNNING, RUNNING, { slot }),
  ]);
  const { slots, moreSlots, failures } = failuresOf(...recovered, failed(60_000, limited));
  t.deepEqual(
    [slots.map(({ name }) => name).join(), moreSlots, failures],
    ['web.1,web.2,web.3,web.4,web.5', 2, 7],
  );
});

test('readableService() rejects a service outside of the scope', async (t) => {
  const { store } = await controlFixture({ service: [web] });
  const viewer = (prefix: string) => ({
    ...SOCKET_CALLER,
    role: 'viewer' as const,
    scope: [{ prefixes: [prefix], labels: [] }],
  });
  t.is(readableService(store, viewer('we'), 'web').id, web.id);
  t.throws(() => readableService(store, viewer('shop_'), 'web'), {
    message: /outside of the scope/,
  });
});

test('usageNodes() samples a large cluster, and prefers nodes with OOM kills', async (t) => {
  const node = Array.from({ length: 300 }, (_, index) => nodeFixture({ id: `n${index}` }));
  const idle = serviceFixture({ spec: { name: 'idle' } });
  const small = serviceFixture({ spec: { name: 'small' } });
  const status = {
    state: FAILED,
    atMs: NOW_MS,
    ...errorFields({ code: 'out-of-memory', exitCode: 137 }),
  };
  const tasks = [
    ...node.map(({ id }, index) => taskOf(web, { nodeId: id, slot: index + 1 })),
    failed(0, { nodeId: 'n299', status }),
    taskOf(small, { nodeId: 'n298', slot: 1 }),
  ];
  const { store } = await controlFixture({ node, service: [web, idle, small], task: tasks });
  const { services, nodes } = usageNodes(store, [web, small], NOW_MS);
  t.is(nodes.length, 256);
  t.like(services, [
    { skippedNodes: 44, oomKills: [{ nodeId: 'n299', kills: 1 }] },
    { skippedNodes: 0, nodeIds: ['n298'] },
  ]);
  t.is(usageNodes(store, [idle], NOW_MS).nodes.length, 64);
});
