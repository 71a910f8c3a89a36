import test from 'ava';
import { demandOf } from '../../../../manager/operations/host-pool/demand.ts';
import {
  NodeDescription,
  Resources,
  type Task,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import {
  nodeFixture,
  serviceFixture,
  taskFixture,
  taskSpecFixture,
} from '../../../support/objects.ts';

const GIB = 1024 ** 3;
/** A node with 4 CPUs and 8 GiB. */
const SAMPLE = nodeFixture().description;
const reserving = (gib: number, more = {}) =>
  taskSpecFixture({ resources: { reservations: { memoryBytes: gib * GIB } }, ...more });

function waiting(
  serviceName: string,
  count: number,
  spec: Task['spec'],
  ports: Task['ports'] = [],
) {
  const serviceId = `id-${serviceName}`;
  const tasks = Array.from({ length: count }, (_, i) =>
    taskFixture({ serviceId, serviceName, slot: i + 1, status: { state: TaskState.PENDING } }),
  ).map((task) => ({ ...task, spec, ports }));
  return { serviceName, tasks, plugins: [] };
}

const using = (gib: number) => ({ version: 1, learnedOf: () => gib * GIB, startupOf: () => 0 });
const view = {
  sample: SAMPLE,
  other: SAMPLE,
  everywhere: [],
  adding: 0,
  most: 5,
};
const hostPort = {
  name: '',
  protocol: 'tcp',
  targetPort: 80,
  publishedPort: 80,
  publishMode: 'host',
};
const once = { placement: { maxReplicasPerNode: 1 } };
const pinned = { placement: { constraints: ['node.hostname==h1'] } };
const agent = serviceFixture({
  spec: { mode: { $case: 'global', value: {} }, task: reserving(3) },
});

const CASES: readonly [string, Parameters<typeof demandOf>[0], number, RegExp][] = [
  ['no task is pending', { ...view, waiting: [] }, 0, /^$/],
  ['two tasks fit one host', { ...view, waiting: [waiting('a', 2, reserving(4))] }, 1, /^$/],
  [
    'tasks are expected to use more than they reserve',
    { ...view, sizes: using(3), waiting: [waiting('a', 5, reserving(1))] },
    3,
    /^$/,
  ],
  [
    'pending tasks are expected to need more than a host',
    { ...view, sizes: using(20), waiting: [waiting('a', 2, reserving(1))] },
    2,
    /^$/,
  ],
  [
    'the autoscaler would not add its tasks on a new host either',
    { ...view, sizes: using(20), waiting: [{ ...waiting('a', 2, reserving(1)), needsRoom: true }] },
    0,
    /could not run tasks of a: insufficient memory/,
  ],
  ['five tasks at two per host', { ...view, waiting: [waiting('a', 5, reserving(4))] }, 3, /^$/],
  [
    'one host is being provisioned',
    { ...view, adding: 1, waiting: [waiting('a', 5, reserving(4))] },
    2,
    /^$/,
  ],
  [
    'enough hosts are being provisioned',
    { ...view, adding: 3, waiting: [waiting('a', 5, reserving(4))] },
    0,
    /^$/,
  ],
  [
    'the demand exceeds the limit',
    { ...view, most: 2, waiting: [waiting('a', 90, reserving(4))] },
    2,
    /^$/,
  ],
  [
    'two services share a host',
    { ...view, waiting: [waiting('a', 1, reserving(4)), waiting('b', 1, reserving(4))] },
    1,
    /^$/,
  ],
  [
    'tasks that run on every node use capacity',
    { ...view, everywhere: [agent], waiting: [waiting('a', 2, reserving(4))] },
    2,
    /^$/,
  ],
  ['one task per node', { ...view, waiting: [waiting('a', 3, taskSpecFixture(once))] }, 3, /^$/],
  ['a host port', { ...view, waiting: [waiting('a', 2, taskSpecFixture(), [hostPort])] }, 2, /^$/],
  [
    'a task larger than any host',
    { ...view, waiting: [waiting('a', 1, reserving(9))] },
    0,
    /could not run tasks of a: insufficient memory/,
  ],
  [
    'a task bound to another host',
    { ...view, waiting: [waiting('a', 1, taskSpecFixture(pinned))] },
    0,
    /could not run tasks of a: constraint node.hostname==h1/,
  ],
  [
    'only one of two services fits a new host',
    { ...view, waiting: [waiting('a', 1, reserving(9)), waiting('b', 1, reserving(8))] },
    1,
    /could not run tasks of a/,
  ],
  [
    'the size of a host is not known yet',
    { ...view, sample: undefined, waiting: [waiting('a', 90, reserving(4))] },
    1,
    /^$/,
  ],
  [
    'the size of a host is unknown while the first one is provisioned',
    { ...view, sample: undefined, adding: 1, waiting: [waiting('a', 90, reserving(4))] },
    0,
    /^$/,
  ],
];
for (const [what, given, hosts, note] of CASES) {
  test(`demandOf(): ${what}: ${hosts} hosts`, (t) => {
    const demand = demandOf(given);
    t.is(demand.hosts, hosts, JSON.stringify(demand));
    t.regex(demand.note, note);
    if (hosts > 0) t.regex(demand.reason, /^insufficient capacity for tasks of /);
  });
}

test('a service that no new host could run is reported with the reason, and no host is provisioned', (t) => {
  const gpu = Resources.fromPartial({
    generic: [{ kind: 'gpu', value: { $case: 'discrete', value: 1 } }],
  });
  const spec = taskSpecFixture({ resources: { reservations: gpu } });
  const demand = demandOf({ ...view, waiting: [waiting('train', 1, spec)] });
  t.deepEqual(demand, {
    hosts: 0,
    reason: '',
    note: 'a newly provisioned host could not run tasks of train: insufficient gpu (needs 1, 0 free)',
  });
});

test("demandOf() adds no host for a port on an existing host's address", (t) => {
  const sample = NodeDescription.fromPartial({
    ...SAMPLE,
    features: [...FEATURES],
    inventory: { addresses: ['10.0.0.1'] },
  });
  const demand = (address: string) => {
    const port = { ...hostPort, name: `shoal:host-ip=${address}` };
    return demandOf({ ...view, sample, waiting: [waiting('a', 1, reserving(1), [port])] });
  };
  t.is(demand('127.0.0.2').hosts, 1);
  t.is(demand('10.0.0.1').hosts, 0);
});
