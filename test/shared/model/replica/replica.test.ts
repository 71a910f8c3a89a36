import test from 'ava';
import {
  isReadyTask,
  type ReplicaState,
  replicasIn,
} from '../../../../shared/model/replica/replica.ts';
import { isEnded, isFailure, type TaskFacts } from '../../../../shared/model/replica/task.ts';

type Shape = Partial<TaskFacts> & Pick<TaskFacts, 'state'>;

const HOUR_MS = 3_600_000;
const policy = (condition: TaskFacts['restart']['condition'], maxAttempts = 0, delayMs = 0) => ({
  restart: { condition, maxAttempts, delayMs },
});

const taskOf = (shape: Shape, index = 0): TaskFacts => ({
  ...{ id: `t${index}`, slot: 1, nodeId: 'n', isWanted: !isEnded(shape.state), ...policy('any') },
  ...{ isStep: false, isRemoved: false, isHeldBack: false, hasClients: false, hasTty: false },
  ...{ createdAtMs: index, statusAtMs: index, lifetimeMs: 5_000, error: '', reason: undefined },
  ...{ mountTargets: [], closedPorts: undefined, closedTargets: undefined },
  ...shape,
});

/** `shapes` are the tasks, oldest first. */
const replicasOf = (shapes: readonly Shape[], isServer = false) =>
  replicasIn(shapes.map(taskOf), {
    newestFirst: (a, b) => b.createdAtMs - a.createdAtMs,
    isServer: () => isServer,
  });

const READY = { state: 'running', isHealthy: true };
const FAILED: Shape = { state: 'failed', reason: { code: 'exited', exitCode: 1 } };
const COMPLETE = { state: 'complete' };
const DELAYED = { state: 'ready', isHeldBack: true };

// biome-ignore format: one row per line
const STATES: readonly (readonly [title: string, tasks: readonly Shape[], state: ReplicaState])[] = [
  ['a healthy task', [READY], 'ready'],
  ['a task that does not listen yet', [{ state: 'running' }], 'running'],
  ['a healthy task beside its starting replacement', [READY, { state: 'starting' }], 'ready'],
  ['a task without a node', [FAILED, { state: 'pending' }], 'pending'],
  ['a stopping task and its replacement', [{ ...READY, isWanted: false }, DELAYED], 'starting'],
  ['a failing first health check', [{ state: 'starting', error: 'exit 1' }], 'unhealthy'],
  ['a task on a node that is down', [{ ...READY, isNodeDown: true }], 'node-down'],
  ['a kept task whose node has returned', [READY, { state: 'pending', fallbackFor: 't0' }], 'unconfirmed'],
  ['a failure that the orchestrator has not seen', [{ ...FAILED, ...policy('any', 1), isWanted: true }], 'restarting'],
  ['a failure without a further attempt', [{ ...FAILED, ...policy('any', 1) }], 'abandoned'],
  ['a failure without restarts', [{ ...FAILED, ...policy('none'), isWanted: true }], 'abandoned'],
  ['a batch that waits for its next run', [{ ...COMPLETE, ...policy('any', 0, HOUR_MS) }, DELAYED], 'idle'],
  ['an early exit with 0 and its replacement', [COMPLETE, DELAYED], 'starting'],
  ['an exit with 0 without restarts', [{ ...COMPLETE, ...policy('on-failure') }], 'finished'],
  ['a planned stop', [{ state: 'shutdown' }], 'stopped'],
];

for (const [title, tasks, state] of STATES) {
  test(`a replica with ${title} is ${state}`, (t) => {
    t.deepEqual(
      replicasOf(tasks).map((replica) => replica.state),
      [state],
    );
  });
}

test('a server that exits with 0 has not finished', (t) => {
  t.is(replicasOf([{ ...COMPLETE, ...policy('none') }], true)[0]?.state, 'exited');
});

test('a step or a one-off task belongs to no replica, and is never ready', (t) => {
  const step = { ...READY, isStep: true };
  t.deepEqual(replicasOf([step]), []);
  t.like(replicasOf([FAILED, step]), [{ state: 'stopped', failure: { count: 1 } }]);
  t.false(isReadyTask(taskOf(step)));
});

for (const [title, shape, expected] of [
  ['after 5 s', {}, true],
  ['after two hours', { lifetimeMs: 2 * HOUR_MS }, false],
  ['before a long restart delay', policy('any', 0, HOUR_MS), false],
  ['of a task with clients', { lifetimeMs: 2 * HOUR_MS, hasClients: true }, true],
  ['without restarts', { ...policy('on-failure'), hasClients: true }, false],
  ['in a planned stop', { hasStopReason: true }, false],
] as const) {
  test(`an exit with 0 ${title} is ${expected ? 'a' : 'no'} failure`, (t) => {
    t.is(isFailure(taskOf({ ...COMPLETE, ...shape })), expected);
  });
}

test('failures count in a row until a planned stop, a long pause or a batch', (t) => {
  const countOf = (...tasks: Shape[]) => replicasOf([...tasks, READY])[0]?.failure?.count;
  t.is(countOf(FAILED, FAILED, FAILED), 3);
  t.is(countOf(FAILED, { state: 'shutdown' }, FAILED), 1);
  t.is(countOf({ ...FAILED, statusAtMs: -HOUR_MS }, FAILED, FAILED), 2);
  t.is(countOf(FAILED, COMPLETE, FAILED), 1);
  t.is(countOf(FAILED, { state: 'shutdown' }), undefined);
});
