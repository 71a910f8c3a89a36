// Compares the store's indexes and counts, and the lists that use them, with full scans of the tables.
import test from 'ava';
import { listObjects } from '../../../manager/api/control/reads/list.ts';
import { IdBuckets, sortedById } from '../../../manager/store/id-buckets.ts';
import { SortedKeys } from '../../../manager/store/sorted-keys.ts';
import { Store } from '../../../manager/store/store.ts';
import { createAction, removeAction, updateAction } from '../../../manager/store/tables.ts';
import type { Tables } from '../../../manager/store/types.ts';
import { ListRequest } from '../../../shared/gen/shoal/v1/control.ts';
import { NodeRole, NodeState, type Task, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import { StoreTransaction } from '../../../shared/gen/shoal/v1/store.ts';
import { taskName } from '../../../shared/model/service/task-name.ts';
import { nodeFixture, serviceFixture, taskFixture } from '../../support/objects.ts';
import fc from '../../support/properties.ts';

type Kind = 'node' | 'service' | 'task';
type Labels = Readonly<Record<string, string>>;
type Write = Readonly<{ table: Kind; object: Tables[Kind]; removes: boolean }>;

const IDS = ['a', 'aa', 'aab', 'ab', 'b1', 'b12'];
const STATES = [TaskState.NEW, TaskState.PENDING, TaskState.RUNNING, TaskState.COMPLETE];
const LONG = 'v'.repeat(200);
const id = fc.constantFrom(...IDS);
const name = fc.constantFrom('w', 'web', 'web.1', 'web2', 'db');
const labels = fc.constantFrom<Labels>(
  {},
  { k: '' },
  { k: 'v', j: 'v' },
  { 'k=v': 'w' },
  { k: 'v=w' },
  { k: `${LONG}1` },
  { k: `${LONG}2` },
);
const ports = fc.subarray([0, 80, 81]).map((all) => all.map((port) => ({ publishedPort: port })));
const networks = fc.subarray(['n1', 'n2']).map((all) => all.map((target) => ({ target })));

const node = fc
  .record({
    id,
    description: fc.record({ hostname: fc.oneof(name, fc.constant('')), engineLabels: labels }),
    spec: fc.record({ labels, role: fc.constantFrom(NodeRole.MANAGER, NodeRole.WORKER) }),
    status: fc.record({ state: fc.constantFrom(NodeState.READY, NodeState.DOWN) }),
  })
  .map((fields) => ({ table: 'node' as const, object: nodeFixture(fields) }));
const service = fc
  .record({
    id,
    spec: fc.record({
      name,
      labels,
      task: fc.record({ networks }),
      endpoint: fc.record({ ports }),
    }),
    endpoint: fc.record({ ports }),
  })
  .map((fields) => ({ table: 'service' as const, object: serviceFixture(fields) }));
const task = fc
  .record({
    id,
    serviceId: fc.constantFrom('', 'a', 'aa'),
    serviceName: name,
    serviceLabels: labels,
    slot: fc.nat(2),
    nodeId: fc.constantFrom('', 'a', 'aa'),
    jobIteration: fc.constantFrom(undefined, undefined, 1),
    desiredState: fc.constantFrom(TaskState.RUNNING, TaskState.RUNNING, TaskState.SHUTDOWN),
    status: fc.record({ state: fc.constantFrom(...STATES, TaskState.RUNNING) }),
    spec: fc.record({ networks }),
  })
  .map((fields) => ({ table: 'task' as const, object: taskFixture(fields) }));
const write: fc.Arbitrary<Write> = fc
  .tuple(fc.oneof(node, service, task, task), fc.nat(4))
  .map(([what, dice]) => ({ ...what, removes: dice === 0 }));
const history = fc.array(fc.array(write, { minLength: 1, maxLength: 2 }), {
  maxLength: 60,
  size: 'max',
});

function commit(store: Store, writes: readonly Write[]): void {
  const actions = writes.map(({ table, object, removes }) => {
    const stored = store.get(table, object.id);
    if (stored === undefined) return createAction(table, object);
    if (removes) return removeAction(table, object.id);
    return updateAction(table, { ...object, meta: stored.meta });
  });
  store.apply(store.index + 1, StoreTransaction.encode({ id: 'x', atMs: 0, actions }).finish());
}

/** Runs `check` on a store in the middle and at the end of random histories, and on a restored copy. */
function forAllStores(check: (store: Store) => void): void {
  fc.assert(
    fc.property(history, (transactions) => {
      const store = new Store();
      for (const [i, writes] of transactions.entries()) {
        commit(store, writes);
        if (i === 10) check(store);
      }
      check(store);
      const copy = new Store();
      copy.restore(store.index, store.snapshot());
      check(copy);
    }),
    { seed: 20_261_226, numRuns: 60 },
  );
}

const ids = (objects: Iterable<{ id: string }>) =>
  [...objects]
    .map((one) => one.id)
    .sort()
    .join();

const FILTERS: readonly Partial<ListRequest>[] = [
  {},
  ...[[''], ['a'], ['aa'], ['aab'], ['a', 'aa', 'b12'], ['c']].map((each) => ({ ids: each })),
  ...[[''], ['w'], ['web.'], ['web.1.'], ['web', 'w', 'db'], ['x']].map((names) => ({ names })),
  ...[[''], ['web'], ['db', 'web.1.aa']].map((exactNames) => ({ exactNames })),
  ...[['k'], ['k='], ['k=v'], ['k=v=w'], ['k', 'j=v'], [`k=${LONG}1`]].map((all) => ({
    labels: all,
  })),
  { names: ['web'], labels: ['k'] },
];

function hasAll(found: Labels | undefined, filters: readonly string[]): boolean {
  const matches = (filter: string) =>
    Object.entries(found ?? {}).some(
      ([key, value]) => !key.includes('=') && (filter === key || filter === `${key}=${value}`),
    );
  return filters.every(matches);
}

function scan(store: Store, kind: Kind, request: ListRequest) {
  const isListed = ({ serviceId, status }: Task) =>
    serviceId !== '' &&
    (status?.state !== TaskState.COMPLETE || store.get('service', serviceId) !== undefined);
  const rows = {
    node: [...store.all('node')]
      .filter(({ spec }) => hasAll(spec?.labels, request.nodeLabels))
      .filter(({ spec }) => request.roles.every((role) => role === spec?.role))
      .map((one) => [one, one.description?.hostname, one.description?.engineLabels] as const),
    service: [...store.all('service')].map(
      (one) => [one, one.spec?.name, one.spec?.labels] as const,
    ),
    task: [...store.all('task')]
      .filter(isListed)
      .map((one) => [one, taskName(one), one.serviceLabels] as const),
  }[kind];
  const anyOf = (values: readonly string[], matches: (value: string) => boolean) =>
    values.length === 0 || values.some(matches);
  return rows.flatMap(([object, shown = '', found]) =>
    anyOf(request.ids, (prefix) => object.id.startsWith(prefix)) &&
    anyOf(request.names, (prefix) => shown.startsWith(prefix)) &&
    anyOf(request.exactNames, (exact) => shown === exact) &&
    hasAll(found, request.labels)
      ? [{ id: object.id }]
      : [],
  );
}

test('filtered lists equal a full scan', (t) => {
  const ofNodes = [{ nodeLabels: ['k', 'j'] }, { roles: [NodeRole.MANAGER] }];
  forAllStores((store) => {
    for (const kind of ['node', 'service', 'task'] as const) {
      for (const filters of [...FILTERS, ...(kind === 'node' ? ofNodes : [])]) {
        const request = ListRequest.fromPartial(filters);
        t.is(ids(listObjects(store, kind, request).sorted), ids(scan(store, kind, request)));
      }
    }
  });
});

test('a list with a selective filter does not read whole tables', (t) => {
  const store = new Store();
  store.all = () => t.fail('the list scanned a table');
  for (const kind of ['node', 'service', 'task', 'network', 'secret', 'config'] as const) {
    for (const filter of ['ids', 'names', 'exactNames', 'labels']) {
      t.is(listObjects(store, kind, ListRequest.fromPartial({ [filter]: ['web'] })).maxCount, 0);
    }
  }
});

test('task counts and groups equal a full scan', (t) => {
  const isWanted = ({ desiredState }: Task) => desiredState === TaskState.RUNNING;
  const inState = (state: TaskState) => (one: Task) => one.status?.state === state;
  const tally = <T>(values: T[]) =>
    new Map([...Map.groupBy(values, (value) => value)].map(([key, all]) => [key, all.length]));
  forAllStores((store) => {
    const tasks = [...store.all('task')];
    const isUp = ({ nodeId }: Task) => store.get('node', nodeId)?.status?.state !== NodeState.DOWN;
    for (const state of STATES) {
      t.is(store.countTasksInState(state), tasks.filter(inState(state)).length);
    }
    for (const serviceId of ['', 'a', 'aa']) {
      for (const iteration of [undefined, 1]) {
        const own = tasks.filter((x) => x.serviceId === serviceId && x.jobIteration === iteration);
        const completed = own.filter(inState(TaskState.COMPLETE));
        const wanted = own.filter((x) => isWanted(x) && !(iteration && completed.includes(x)));
        t.deepEqual(store.taskCounts(serviceId, iteration), {
          wanted: wanted.length,
          running: wanted.filter(inState(TaskState.RUNNING)).filter(isUp).length,
          completed: completed.length,
        });
      }
    }
    const groups = [...store.taskGroups()];
    t.is(ids(groups.flatMap((group) => [...group.tasks.values()])), ids(tasks));
    for (const group of groups) {
      const own = [...group.tasks.values()];
      t.is(new Set(own.map(({ serviceId }) => serviceId)).size, 1);
      t.true(own.every((one) => store.get('task', one.id) === one));
      const pending = own.filter((x) => isWanted(x) && (x.status?.state ?? 0) <= TaskState.PENDING);
      t.is(group.pending, pending.length);
      for (const [actual, values] of [
        [group.specs, own.map(({ spec }) => spec)],
        [group.labelSets, own.map(({ serviceLabels }) => serviceLabels)],
        [group.serviceNames, own.map(({ serviceName }) => serviceName)],
      ] as [ReadonlyMap<unknown, number>, unknown[]][]) {
        const expected = tally(values);
        t.is(actual.size, expected.size);
        t.true([...expected].every(([key, count]) => actual.get(key) === count));
      }
    }
  });
});

test('the port and network indexes equal a full scan', (t) => {
  forAllStores((store) => {
    const services = [...store.all('service')];
    for (const port of [80, 81]) {
      const users = services.filter(({ spec, endpoint }) =>
        [spec?.endpoint, endpoint].some((x) => x?.ports.some((p) => p.publishedPort === port)),
      );
      t.is(ids(store.byKey('service', 'port', `tcp/${port}`)), ids(users));
      t.is(store.countByKey('service', 'port', `tcp/${port}`), users.length);
    }
    t.is(store.countByKey('service', 'port', 'tcp/0'), 0);
    const attached = services.filter((x) => x.spec?.task?.networks.some((n) => n.target === 'n1'));
    t.is(ids(store.byKey('service', 'network', 'n1')), ids(attached));
  });
});

test('sorted keys and id buckets equal a sorted array, also with thousands of keys', (t) => {
  const numbers = fc.sample(fc.noBias(fc.nat(6_000)), { seed: 1, numRuns: 9_000 });
  const keys = new SortedKeys();
  const buckets = new IdBuckets<{ id: string }>();
  const model = new Set<string>();
  const remove = (key: string) => {
    keys.delete(key);
    buckets.delete(key);
    model.delete(key);
  };
  const check = () => {
    const sorted = [...model].sort();
    for (const prefix of ['', '1', '2a', '3zz', 'z', '~']) {
      const expected = sorted.filter((key) => key.startsWith(prefix)).join();
      t.is(keys.withPrefix(prefix).join(), expected);
      t.is(ids(buckets.withPrefix(prefix, Infinity)), expected);
    }
    for (const objects of [buckets.sorted(), sortedById([...model].map((key) => ({ id: key })))]) {
      t.is([...objects].map((one) => one.id).join(), sorted.join());
    }
  };
  for (const [i, number] of numbers.entries()) {
    const key = number.toString(36);
    if (i % 4 === 0) remove(key);
    else {
      keys.add(key);
      buckets.set({ id: key });
      model.add(key);
    }
  }
  t.true(model.size > 3_000);
  check();
  for (const key of [...model]) if (key < '3') remove(key);
  check();
});
