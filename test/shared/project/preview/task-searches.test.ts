import { setImmediate as tick } from 'node:timers/promises';
import test from 'ava';
import {
  type Checked,
  checked,
  TIMED_OUT,
  UNSUPPORTED,
  unchecked,
} from '../../../../shared/checked.ts';
import type { TaskJson } from '../../../../shared/docker/api/swarm.ts';
import { TaskSearches } from '../../../../shared/project/preview/task-searches.ts';

const EMPTY = { Directories: [], Volumes: [], Complete: true };

const taskOn = (NodeID: string, State = 'running') =>
  ({
    NodeID,
    Status: { State, Timestamp: '', ContainerStatus: { ContainerID: NodeID } },
  }) as TaskJson;

/** Each container has the name of its node. */
function searchesWith(resultOf: (node: string) => Checked<unknown>) {
  const requests: { node: string; deadline: AbortSignal }[] = [];
  const tryGet = async (path: string, deadline: AbortSignal) => {
    if (path === '/nodes') return checked([{ ID: 'lost', Status: { State: 'down' } }]);
    const node = path.split('/')[2] ?? '';
    requests.push({ node, deadline });
    await tick();
    return resultOf(node);
  };
  return { searches: new TaskSearches({ tryGet: tryGet as never }), requests };
}

for (const [title, tasks, result, gaps, isComplete] of [
  ['a search without findings', [taskOn('h1')], checked(EMPTY), [], true],
  [
    'a refusal',
    [taskOn('h1'), taskOn('h2')],
    unchecked('not allowed'),
    [{ reason: 'not allowed' }],
    false,
  ],
  [
    'a node that is down',
    [taskOn('lost'), taskOn('h1')],
    unchecked('no route'),
    [{ reason: 'no route', isUnavoidable: true }, { reason: 'no route' }],
    false,
  ],
  [
    'a daemon without the search',
    [taskOn('h1')],
    UNSUPPORTED,
    [{ reason: UNSUPPORTED.reason, isUnavoidable: true }],
    false,
  ],
  ['a task that is starting', [taskOn('h1', 'starting')], checked(EMPTY), [], false],
  [
    "a node's limit",
    [taskOn('h1')],
    checked({ ...EMPTY, Complete: false }),
    [{ reason: 'a task has changed too many files' }],
    false,
  ],
  [
    'too many replicas',
    Array.from({ length: 101 }, () => taskOn('h1')),
    checked(EMPTY),
    [{ reason: 'only 100 tasks were searched', isUnavoidable: true }],
    false,
  ],
] as const) {
  test(`writtenFiles() reports the gaps of ${title}`, async (t) => {
    const found = await searchesWith(() => result).searches.writtenFiles(tasks);
    t.deepEqual<unknown, unknown>([found.gaps, found.found.isComplete], [gaps, isComplete]);
  });
}

test('each search of 200 services has its own deadline, and a silent node delays only a few', async (t) => {
  const { searches, requests } = searchesWith((node) =>
    node === 'h2' ? TIMED_OUT : checked(EMPTY),
  );
  const nodes = Array.from({ length: 200 }, (_, at) => (at % 2 ? 'h2' : 'h1'));
  const results = await Promise.all(nodes.map((node) => searches.writtenFiles([taskOn(node)])));
  t.deepEqual(
    results.map(({ gaps }) => gaps),
    nodes.map((node) => (node === 'h2' ? [{ reason: TIMED_OUT.reason }] : [])),
  );
  t.is(new Set(requests.map(({ deadline }) => deadline)).size, requests.length);
  t.true(requests.filter(({ node }) => node === 'h2').length <= 6);
});
