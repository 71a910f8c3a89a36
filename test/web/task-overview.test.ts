// Compares the summary and the pages that the manager computes with those computed from the complete task list.
import test from 'ava';
import { taskJson } from '../../agent/api/engine/json/task.ts';
import { listObjects } from '../../manager/api/control/reads/list.ts';
import { taskPageOf, taskSummaryOf } from '../../manager/api/control/reads/task-overview.ts';
import { Store } from '../../manager/store/store.ts';
import { createAction, removeAction, updateAction } from '../../manager/store/tables.ts';
import { rowName, summarizeTasks, TASK_FILTERS, taskLevel } from '../../shared/dashboard/tasks.ts';
import { ListRequest } from '../../shared/gen/shoal/v1/control.ts';
import { TaskState } from '../../shared/gen/shoal/v1/objects.ts';
import { taskOf } from '../../web/model.ts';
import { nodeFixture, serviceFixture, taskFixture } from '../support/objects.ts';
import fc from '../support/properties.ts';
import { applyDirect } from '../support/store.ts';

const NAMES: Readonly<Record<string, string>> = { s1: 'web10', s2: 'web9', n1: 'Host' };
const nameOf = (id: string) => NAMES[id];
const ALL = { search: '', filter: 'all', offset: 0, limit: 10 };

const task = fc.record({
  serviceId: fc.constantFrom('s1', 's2', 'zremoved', ''),
  nodeId: fc.constantFrom('n1', ''),
  slot: fc.nat(3),
  preStart: fc.constantFrom(undefined, undefined, undefined, { step: 1 }),
  jobIteration: fc.constantFrom(undefined, undefined, undefined, 1),
  desiredState: fc.constantFrom(TaskState.RUNNING, TaskState.SHUTDOWN),
  status: fc.record({
    state: fc.constantFrom(TaskState.PENDING, TaskState.RUNNING, TaskState.FAILED),
    err: fc.constantFrom('', 'error'),
    message: fc.constantFrom('', 'error'),
    atMs: fc.integer({ min: 1, max: 5 }),
  }),
  spec: fc.nat(3).map((n) => ({
    container: {},
    resources: { reservations: { nanoCpus: n, memoryBytes: 2 * n } },
  })),
});
const query = fc.record({
  search: fc.constantFrom('', '', 'WEB9.', 'host', 'fail', 'pre-start'),
  filter: fc.constantFrom(...TASK_FILTERS),
  offset: fc.nat(6),
  limit: fc.nat(12),
});

test('the summary and the pages equal those computed from all tasks', (t) => {
  const tasks = fc.array(task, { maxLength: 40, size: 'max' });
  const property = fc.property(tasks, query, (all, request) => {
    const store = new Store();
    const mode = { $case: 'replicated', value: { replicas: 99 } } as const;
    applyDirect(store, [
      createAction('node', nodeFixture({ id: 'n1', description: { hostname: 'Host' } })),
      createAction('service', serviceFixture({ id: 's1', spec: { name: 'web10', mode } })),
      createAction('service', serviceFixture({ id: 's2', spec: { name: 'web9', mode } })),
      ...all.map((fields, i) => createAction('task', taskFixture({ ...fields, id: `t${i}` }))),
    ]);
    const listed = [...listObjects(store, 'task', ListRequest.fromPartial({})).sorted];
    const rows = listed.map((one) =>
      taskOf(JSON.parse(JSON.stringify(taskJson(one, () => undefined)))),
    );

    const { nodes, problems } = taskSummaryOf(store);
    const expected = summarizeTasks(rows, (id) => id !== 'zremoved');
    t.deepEqual(nodes.map(Object.values), expected.Nodes.map(Object.values));
    t.deepEqual(problems.map(Object.values).sort(), expected.Problems.map(Object.values).sort());

    const search = request.search.toLowerCase();
    const found = rows.filter((row) =>
      [rowName(row, nameOf), nameOf(row.nodeId) ?? '', row.state].some((text) =>
        text.toLowerCase().includes(search),
      ),
    );
    const at = (filter: string) =>
      found.filter((row) => filter === 'all' || taskLevel(row) === filter);
    const rank = (id: string) => ['s2', 's1', 'zremoved'].indexOf(id);
    const sorted = [
      ...at(request.filter)
        .filter(({ isWanted }) => isWanted)
        .sort((a, b) => rank(a.serviceId) - rank(b.serviceId) || a.slot - b.slot),
      ...at(request.filter)
        .filter(({ isWanted }) => !isWanted)
        .sort((a, b) => b.atMs - a.atMs),
    ];
    const page = taskPageOf(store, request);
    t.deepEqual(
      [page.all, page.bad, page.busy],
      TASK_FILTERS.map((filter) => at(filter).length),
    );
    t.deepEqual(
      page.tasks.map(({ id }) => id),
      sorted.slice(request.offset, request.offset + request.limit).map(({ id }) => id),
    );
  });
  fc.assert(property, { seed: 20_261_228, numRuns: 150 });
});

test('a page is redacted, and an invalid request is rejected', (t) => {
  const store = new Store();
  const spec = { container: { registryAuth: 'password' } };
  applyDirect(store, [createAction('task', taskFixture({ serviceId: 's1', spec }))]);
  t.is(taskPageOf(store, ALL).tasks[0]?.spec?.container?.registryAuth, '');
  t.throws(() => taskPageOf(store, { ...ALL, filter: 'ok' }), { code: 'invalid-argument' });
  t.throws(() => taskPageOf(store, { ...ALL, limit: 501 }), { code: 'invalid-argument' });
});

test('the version of the nodes changes with every change of a node, and only then', (t) => {
  const store = new Store();
  const versions = [
    [
      createAction('node', nodeFixture({ id: 'a' })),
      createAction('node', nodeFixture({ id: 'b' })),
    ],
    [createAction('task', taskFixture())],
    [updateAction('node', nodeFixture({ id: 'b', meta: { version: 1 } }))],
    [removeAction('node', 'a')],
  ].map((actions) => {
    applyDirect(store, actions);
    return taskSummaryOf(store).nodesVersion;
  });
  t.deepEqual(
    versions.map((version) => versions.indexOf(version)),
    [0, 0, 2, 3],
  );
});

test('the task of a pre_start step is named as in "service ps"', (t) => {
  const step = taskFixture({ serviceId: 's2', slot: 1, preStart: { step: 2 } });
  const row = taskOf(JSON.parse(JSON.stringify(taskJson(step, () => undefined))));
  t.is(rowName(row, nameOf), 'web9.pre-start-2');
});
