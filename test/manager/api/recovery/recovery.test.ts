// Runs a recovery on a simulated leader, with the real orchestrator and scheduler.

import test, { type ExecutionContext } from 'ava';
import { changeRecovery } from '../../../../manager/api/control/backups/recovery.ts';
import { restoredObjects } from '../../../../manager/api/control/backups/restored.ts';
import type { ControlDeps } from '../../../../manager/api/control/deps.ts';
import { explainService } from '../../../../manager/api/control/services/explain-service.ts';
import { createService } from '../../../../manager/api/control/services/services.ts';
import { beginRecovery } from '../../../../manager/api/recovery/begin.ts';
import { withNewNodes } from '../../../../manager/api/recovery/constraints.ts';
import { holdServicesWithData } from '../../../../manager/api/recovery/hold-restored.ts';
import { createAction, removeAction } from '../../../../manager/store/tables.ts';
import {
  Cluster,
  type Node,
  ServiceSpec,
  TaskState,
  Volume,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { ChangeRecoveryRequest } from '../../../../shared/gen/shoal/v1/recovery.ts';
import { newId } from '../../../../shared/ids.ts';
import { SSH_ADDRESS_LABEL } from '../../../../shared/labels/names.ts';
import { FEATURES } from '../../../../shared/version-gates/table.ts';
import { SimulatedCluster } from '../../../support/leader.ts';
import { nodeFixture, serviceFixture, taskOf } from '../../../support/objects.ts';
import { partialFake } from '../../../support/partial-fake.ts';
import { storeFixture } from '../../../support/store.ts';
import type { MessageInitShape } from '../../../support/types.ts';

const LOST = ['node000000000000000000000', 'node000000000000000000001'] as const;
const PAIRS = [
  { lostId: LOST[0], newId: 'a' },
  { lostId: LOST[1], newId: 'b' },
];
const DATA = { image: 'db:1', mounts: [{ type: 'volume', source: 'data', target: '/data' }] };

type Spec = Partial<MessageInitShape<typeof ServiceSpec>>;

function newNode(id: string, address = '10.0.0.9'): Node {
  const node = nodeFixture({ id, status: { ...nodeFixture().status, address } });
  const storage = { csi: [], replication: { problem: '', freeBytes: 2 ** 34, wireguard: false } };
  const description = node.description && {
    ...node.description,
    hostname: `host-${id}`,
    features: [...FEATURES],
    storage,
  };
  return { ...node, description };
}

/** Runs the services on two nodes, and then restores that state with the new nodes a and b. */
async function restored(t: ExecutionContext, specs: readonly Spec[], isRecovery = true) {
  const cluster = await SimulatedCluster.start({ nodes: 2 });
  t.teardown(() => cluster.stopLeading());
  const { store, writer, random, consensus, clock } = cluster.fixture;
  await cluster.changeNode(LOST[1], (node) => ({
    ...node,
    spec: node.spec && { ...node.spec, labels: { disk: 'ssd', [SSH_ADDRESS_LABEL]: 'ssh://lost' } },
  }));
  const ids = await Promise.all(specs.map((spec) => cluster.create(serviceFixture({ spec }))));
  await cluster.run(2000);
  const nodesOf = (id: string) => cluster.running(id).map(({ nodeId }) => nodeId);
  const before = ids.map(nodesOf);
  await cluster.stopLeading();
  for (const id of LOST) await cluster.down(id);
  const own = { nodeId: 'own', advertiseAddress: 'own:2377', raftAdvertiseAddress: 'own:7946' };
  await writer.write(restoredObjects(store, own, 'raft', 'own'));
  const context = { nowMs: cluster.nowMs, newId: () => newId(random) };
  await writer.write(
    isRecovery
      ? beginRecovery(store, { backup: 'b', untilMs: 0, nodes: 2 }, context)
      : holdServicesWithData(store),
  );
  await writer.write([
    removeAction('node', 'own'),
    ...['a', 'b'].map((id) => createAction('node', newNode(id))),
  ]);
  cluster.lead();
  const deps = partialFake<ControlDeps>({
    store,
    writer,
    random,
    consensus,
    clock,
  });
  const change = (request: Partial<ChangeRecoveryRequest>) =>
    changeRecovery(deps, ChangeRecoveryRequest.fromPartial(request));
  const replace = (replacements = PAIRS) => change({ action: 'replace-nodes', replacements });
  const assigned = () =>
    [...store.all('task')].filter(
      ({ nodeId, status }) => nodeId.length === 1 && (status?.state ?? 0) > TaskState.PENDING,
    );
  return { cluster, store, writer, ids, before, nodesOf, change, replace, assigned };
}

const SERVICES: readonly Spec[] = [
  { task: { container: DATA, placement: { constraints: ['node.labels.disk==ssd'] } } },
  { task: { container: { image: 'a:1' }, placement: { constraints: [`node.id==${LOST[0]}`] } } },
  {
    mode: { $case: 'global', value: {} },
    task: { container: { image: 'a:1' }, placement: { constraints: ['node.hostname==host-0001'] } },
  },
  {
    labels: { 'shoal.place-volume': 'require' },
    mode: { $case: 'replicated', value: { replicas: 2 } },
    task: {
      container: { ...DATA, mounts: [{ type: 'volume', source: 'cache', target: '/cache' }] },
      restart: { condition: 'none' },
    },
  },
  {
    mode: { $case: 'replicated', value: { replicas: 2 } },
    task: { container: { ...DATA, mounts: [{ type: 'volume', source: 'v{{.Task.Slot}}' }] } },
  },
];

test(`each task waits for its release, and starts on the replacement of its node`, async (t) => {
  const the = await restored(t, SERVICES);
  const { cluster, store, ids, change } = the;
  await cluster.run(1000);
  await t.throwsAsync(change({ action: 'release', name: ids[0] ?? '' }), {
    message: /not replaced/,
  });
  await the.replace();
  await the.replace(PAIRS.map((pair) => ({ ...pair, newId: 'a' })));
  await change({ action: 'explain', name: ids[0] ?? '', reason: 'volume data is not restored' });
  await cluster.stopLeading();
  cluster.lead();
  await cluster.run(3000);
  t.deepEqual(the.assigned(), []);
  t.deepEqual(
    [...store.sorted('node')].map(({ id }) => id),
    ['a', 'b'],
  );
  t.false([...store.all('node')].some(({ spec }) => spec?.labels[SSH_ADDRESS_LABEL]));
  const [task] = explainService(cluster.fixture, ids[0] ?? '').tasks;
  t.regex(task?.reason ?? '', /^held for recovery: volume data is not restored/);
  await t.throwsAsync(change({ action: 'finish' }), { message: /is still held/ });

  for (const name of ids.toReversed()) await change({ action: 'release', name });
  await change({ action: 'finish' });
  await cluster.run(2000);
  const expected = the.before.map((nodes) => nodes.map((id) => (id === LOST[0] ? 'a' : 'b')));
  t.deepEqual(
    expected.map(({ length }) => length),
    [1, 1, 1, 2, 2],
  );
  t.deepEqual(ids.map(the.nodesOf), expected);
});

test('a new task follows the last task of its slot, even if the clock has stepped back', async (t) => {
  const service = serviceFixture({ spec: { task: { container: DATA } } });
  const { store, writer, clock } = await storeFixture({
    cluster: [Cluster.fromPartial({ id: 'c' })],
    service: [service],
  });
  // The tasks are created in reverse order, so the later one in the slot has the earlier time.
  for (const sequence of [2, 1]) {
    const status = { state: sequence === 2 ? TaskState.RUNNING : TaskState.FAILED };
    const task = taskOf(service, { slot: 1, sequence, nodeId: `n${sequence}`, status });
    await writer.write([createAction('task', task)]);
    await clock.advance(1000);
  }
  const context = { nowMs: clock.now(), newId: () => 'next' };
  await writer.write(beginRecovery(store, { backup: 'b', untilMs: 0, nodes: 2 }, context));
  t.like(store.get('task', 'next'), { sequence: 3, volumeNodeId: 'n2' });
});

test('a replacement is rejected if it would merge two volumes, or if its node is up', async (t) => {
  const pinned = (id: string) => ({
    task: { container: DATA, placement: { constraints: [`node.id==${id}`] } },
  });
  const { cluster, replace, store } = await restored(t, LOST.map(pinned));
  await t.throwsAsync(replace(PAIRS.map((pair) => ({ ...pair, newId: 'a' }))), {
    message: /separate volumes named data/,
  });
  await cluster.up(LOST[0]);
  await t.throwsAsync(replace(), { message: /it is not down/ });
  t.deepEqual(store.cluster()?.recovery?.replacements, []);
});

test('one new node can replace several that had the copies of replicas', async (t) => {
  const mode = { $case: 'replicated', value: { replicas: 2 } } as const;
  const { store, replace } = await restored(t, [{ mode, task: { container: DATA } }]);
  const copies = () => store.byKey('location', 'volume', 'data').map(({ nodeId }) => nodeId);
  t.deepEqual(copies().sort(), [...LOST]);
  await replace(PAIRS.map((pair) => ({ ...pair, newId: 'a' })));
  t.deepEqual(copies(), ['a']);
});

test('a replicated volume is created again on the new nodes, and only once', async (t) => {
  const { store, writer, change, replace } = await restored(t, []);
  const spec = { name: 'data', driver: 'replicated', requiredBytes: 2 ** 30 };
  const replication = { copies: [...LOST], current: [...LOST], formatted: true };
  await writer.write([createAction('volume', Volume.fromPartial({ id: 'v', spec, replication }))]);
  await replace();
  await change({ action: 'recreate-volume', name: 'data' });
  const created = store.byName('volume', 'data');
  t.deepEqual(created?.replication?.copies.toSorted(), ['a', 'b']);
  t.false(created?.replication?.formatted);
  await change({ action: 'recreate-volume', name: 'data' });
  t.is(store.byName('volume', 'data')?.id, created?.id);
});

test('withNewNodes() changes only the constraints that name a lost node', (t) => {
  const next = newNode('new', '10.1.0.1');
  const replacements = [
    { lost: newNode('x', '10.0.0.1'), next, isFirst: true },
    { lost: newNode('y', '10.0.0.2'), next, isFirst: false },
  ];
  for (const [before, after = before] of [
    ['node.hostname == HOST-X', 'node.hostname==host-new'],
    ['node.hostname==host-y', 'node.hostname==host-new'],
    ['node.hostname!=host-x', 'node.hostname!=host-new'],
    ['node.hostname!=host-y'],
    ['node.id==x|y|z', 'node.id==new|z'],
    ['node.ip==10.0.0.2', 'node.ip==10.1.0.1'],
    ['node.ip == 10.0.0.0/24'],
    ['node.labels.name==host-x'],
  ] as [string, string?][])
    t.is(withNewNodes(before, replacements), after);
});

test('no other service can mount a volume before its service is released', async (t) => {
  const { cluster, ids, change, replace } = await restored(t, [{ task: { container: DATA } }]);
  await replace();
  const deps = partialFake<ControlDeps>({
    ...cluster.fixture,
    roots: undefined,
    isDeploymentCheck: false,
  });
  const create = (name: string, container: object) =>
    createService(deps, ServiceSpec.fromPartial({ name, task: { container } }));
  await t.throwsAsync(create('reader', DATA), { message: /volume data may not be restored yet/ });
  await create('unrelated', { image: 'a:1' });
  await change({ action: 'release', name: ids[0] ?? '' });
  await t.notThrowsAsync(create('reader', DATA));
});

test('a restore without a recovery holds the services with data until each is released', async (t) => {
  const mounting = (mount: object): Spec => ({
    mode: { $case: 'global', value: {} },
    task: { container: { image: 'a:1', mounts: [{ type: 'volume', target: '/data', ...mount }] } },
  });
  const specs = [
    mounting({ source: 'data' }),
    mounting({ source: 'data', readOnly: true }),
    mounting({ type: 'bind', source: '/srv/files' }),
    mounting({ source: 'settings', readOnly: true }),
    mounting({ type: 'bind', source: '/var/run/docker.sock' }),
    mounting({ type: 'tmpfs' }),
  ];
  const { cluster, ids, change, assigned } = await restored(t, specs, false);
  const [writer = ''] = ids;
  const started = () => ids.map((id) => assigned().some(({ serviceId }) => serviceId === id));
  await cluster.run(3000);
  t.deepEqual(started(), [false, false, false, true, true, true]);
  t.regex(JSON.stringify(explainService(cluster.fixture, writer).tasks), /shoal backup release/);
  await change({ action: 'release', name: writer });
  await cluster.run(3000);
  t.deepEqual(started(), [true, false, false, true, true, true]);
});
