import test from 'ava';
import {
  decideRebalance,
  immovableReason,
} from '../../../../manager/scheduling/rebalancer/decide.ts';
import { Mirror } from '../../../../manager/scheduling/scheduler/mirror.ts';
import { NodeState, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { withContents } from '../../../support/node-contents.ts';
import { nodeFixture, serviceFixture, taskOf } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';

const HOUR_MS = 3_600_000;

type Case = Readonly<{
  state?: NodeState;
  failedAgoMs?: number;
  movedInMs?: number;
  movedTasks?: number;
  hasSpareNode?: boolean;
  /** The content of an anonymous volume of the service. */
  content?: string;
}>;

/** Evaluates a service with two tasks on the node `full` and none on the node `free`. */
async function verdictOf(given: Case) {
  const { state = NodeState.READY, failedAgoMs, movedInMs, movedTasks = 5, hasSpareNode } = given;
  const service = serviceFixture({
    spec: { mode: { $case: 'replicated', value: { replicas: 2 } } },
  });
  const running = [1, 2].map((slot) =>
    taskOf(service, { slot, nodeId: 'full', status: { state: TaskState.RUNNING } }),
  );
  const failed = (failedAgoMs === undefined ? [] : [1, 1]).map((slot) =>
    taskOf(service, { slot, nodeId: 'free', status: { state: TaskState.FAILED } }),
  );
  const { content = 'empty' } = given;
  const anonymous = { kind: 'anonymous', name: 'f0', content, service: service.spec?.name ?? '' };
  const { store, clock } = await storeFixture({
    node: [
      withContents(nodeFixture({ id: 'full', status: { state } }), [anonymous]),
      nodeFixture({ id: 'free' }),
      ...(hasSpareNode ? [nodeFixture({ id: 'a-spare' })] : []),
    ],
    service: [service],
    task: [...running, ...failed],
  });
  const nowMs = clock.now() + (failedAgoMs ?? 0);
  const cluster = new Mirror();
  cluster.load(store, nowMs);
  const rebalanced =
    movedInMs === undefined ? [] : [{ atMs: nowMs + movedInMs, tasks: movedTasks }];
  const view = { store, cluster, nowMs, newId: () => 'next' };
  const verdict = decideRebalance(view, { ...service, rebalanced }, { afterMs: 5_000, budget: 5 });
  return verdict.kind === 'held' ? verdict.reason : `${verdict.moves.length} moves`;
}

for (const [title, given, expected] of [
  ['moves no task of a node that is down', { state: NodeState.DOWN }, /2 tasks are not running/],
  [
    'keeps tasks with files in an anonymous volume',
    { content: 'data' },
    /only copy of anonymous volume f0/,
  ],
  ['reports a node that it avoids', { failedAgoMs: 1_000 }, /failed on host-free/],
  [
    'tries no further node after the replacement of a moved task has failed',
    { failedAgoMs: 1_000, movedInMs: -2_000, movedTasks: 1, hasSpareNode: true },
    /failed on host-free/,
  ],
  [
    'moves to another node if the failures precede the last move',
    { failedAgoMs: 2_000, movedInMs: -1_000, movedTasks: 1, hasSpareNode: true },
    /1 moves/,
  ],
  ['avoids a node for an hour only', { failedAgoMs: 2 * HOUR_MS }, /1 moves/],
  [
    'counts moves recorded by a clock that is slightly ahead',
    { movedInMs: 5_000 },
    /budget of 5 moves per hour/,
  ],
  ['does not wait for a clock that was a year ahead', { movedInMs: 8_760 * HOUR_MS }, /1 moves/],
] as const) {
  test(`decideRebalance() ${title}`, async (t) => {
    t.regex(await verdictOf(given), expected);
  });
}

test('a writable bind of a data path prevents rebalancing', async (t) => {
  const { store } = await storeFixture({});
  const reason = (source: string, readOnly: boolean) => {
    const task = { container: { mounts: [{ type: 'bind', source, target: '/d', readOnly }] } };
    const mode = { $case: 'replicated', value: { replicas: 2 } } as const;
    return immovableReason(store, serviceFixture({ spec: { mode, task } }));
  };
  t.regex(reason('/srv/db', false) ?? '', /writable bind/);
  t.is(reason('/srv/db', true), undefined);
  t.is(reason('/var/run/docker.sock', false), undefined);
});
