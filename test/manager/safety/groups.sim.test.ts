// Checks that availability groups and global services with data lose one member at a time. The real loops run over the
// in-memory store with fake hosts and a manual clock.

import test, { type ExecutionContext } from 'ava';
import { removeAction, updateAction } from '../../../manager/store/tables.ts';
import { NodeMaintenance } from '../../../shared/gen/shoal/v1/maintenance.ts';
import {
  NodeAvailability,
  NodeSpec,
  type ServiceSpec,
  TaskSpec,
  TaskState,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { AVAILABILITY_GROUP_LABEL, STACK_LABEL } from '../../../shared/labels/names.ts';
import { SimulatedCluster, type SimulatedClusterOptions } from '../../support/leader.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { database, member, mounting, replicas, type Spec } from './support.ts';

const WITH_BIND = mounting('bind', '/srv/db');
const STATELESS: Spec = { task: { container: { image: 'web:1' } } };
const GLOBAL: Spec = { ...WITH_BIND, mode: { $case: 'global', value: {} } };
const SLOW = { readyMs: 300, stopMs: 200 };
const NEVER_READY = { readyMs: 3_600_000 };
const LAYOUTS = {
  'a group': (spec = WITH_BIND) => [1, 2, 3].map((number) => member(number, spec)),
  'a group without data': () => [1, 2, 3].map((number) => member(number, STATELESS)),
  'a global service with data': () => [database(GLOBAL)],
};

const forced = (spec: ServiceSpec): ServiceSpec => ({
  ...spec,
  task: TaskSpec.fromPartial({ ...spec.task, forceUpdate: (spec.task?.forceUpdate ?? 0) + 1 }),
});

async function running(
  t: ExecutionContext,
  services = LAYOUTS['a group'](),
  options: SimulatedClusterOptions = {},
) {
  const cluster = await SimulatedCluster.start(options);
  t.teardown(() => cluster.stopLeading());
  const ids: string[] = [];
  for (const service of services) ids.push(await cluster.create(service));
  const ready = () => ids.flatMap((id) => cluster.serving(id)).filter((one) => one.status?.healthy);
  await cluster.until(() => ready().length === 3);
  const tasks = ready();
  cluster.behaviour = () => SLOW;
  let fewest = 3;
  cluster.onStep = () => {
    fewest = Math.min(fewest, ready().length);
  };
  return {
    cluster,
    ids,
    tasks,
    ready,
    fewest: () => fewest,
    isServing: (at: number) => ready().some(({ id }) => id === tasks[at]?.id),
    states: () => ids.map((id) => cluster.service(id).updateStatus?.state),
    message: (at: number) => cluster.service(ids[at] ?? '').updateStatus?.message ?? '',
    async updateAll(change = forced) {
      // One transaction, so that the orchestrator sees all changes in the same round.
      await cluster.fixture.writer.write(
        ids.map((id) => {
          const { spec, specVersion, ...service } = cluster.service(id);
          const startedAtMs = cluster.nowMs;
          return updateAction('service', {
            ...service,
            spec: spec && change(spec),
            previousSpec: spec,
            specVersion: specVersion + 1,
            updateStatus: { state: 'updating', startedAtMs, completedAtMs: 0, message: '' },
          });
        }),
      );
    },
    drain: (at: number, more: Partial<NodeSpec> = {}) =>
      cluster.changeNode(tasks[at]?.nodeId ?? '', (node) => ({
        ...node,
        spec: NodeSpec.fromPartial({ availability: NodeAvailability.DRAIN, ...more }),
      })),
  };
}

for (const [name, layout] of Object.entries(LAYOUTS)) {
  test(`${name} is updated one member at a time, also if writes fail`, async (t) => {
    const the = await running(t, layout(), { faults: new SeededRandom(3) });
    await the.updateAll();
    await the.cluster.until(() => the.states().every((state) => state === 'completed'));
    t.false([0, 1, 2].some(the.isServing));
    t.is(the.fewest(), 2);
  });

  test(`${name} delays a drain while a host is down, until it allows downtime`, async (t) => {
    const { cluster, tasks, drain, isServing } = await running(t, layout());
    cluster.behaviour = () => NEVER_READY;
    await cluster.down(tasks[2]?.nodeId ?? '');
    await drain(0);
    await cluster.run(3_000);
    t.true(isServing(0));
    t.regex(cluster.service(tasks[0]?.serviceId ?? '').moveProblem ?? '', /1 of 3 .* unavailable/);
    await drain(0, { allowDowntime: true });
    await cluster.run(500);
    t.false(isServing(0));
  });

  test(`${name} loses one member to two drains`, async (t) => {
    const { cluster, drain, isServing, fewest } = await running(t, layout());
    await Promise.all([drain(0), drain(1)]);
    await cluster.run(5_000);
    t.is(fewest(), 2);
    t.false(isServing(0) && isServing(1));
  });
}

for (const name of ['a group', 'a global service with data'] as const) {
  test(`${name} delays a drain until a reboot has ended`, async (t) => {
    const { cluster, tasks, drain, isServing, fewest } = await running(t, LAYOUTS[name]());
    const setPhase = (phase?: string) =>
      cluster.changeNode(tasks[2]?.nodeId ?? '', (node) => ({
        ...node,
        maintenance: phase === undefined ? undefined : NodeMaintenance.fromPartial({ phase }),
      }));
    await Promise.all([setPhase('stopping'), drain(0)]);
    await cluster.run(3_000);
    t.true(isServing(0) && !isServing(2));
    await setPhase();
    await cluster.until(() => !isServing(0));
    t.is(fewest(), 2);
  });
}

test('a global service counts a drained node until that node is removed', async (t) => {
  const the = await running(t, [database(GLOBAL)]);
  await the.drain(0);
  await the.cluster.until(() => !the.isServing(0));
  await the.drain(1);
  await the.updateAll();
  await the.cluster.run(3_000);
  t.true(the.isServing(1) && the.isServing(2));
  t.regex(the.message(0), /1 of 3 .*the task on .* is unavailable/);
  await the.cluster.fixture.writer.write([removeAction('node', the.tasks[0]?.nodeId ?? '')]);
  await the.cluster.until(() => !the.isServing(1));
});

test('a global service without data leaves two drained nodes at once', async (t) => {
  const { cluster, drain, ready } = await running(t, [database({ ...GLOBAL, ...STATELESS })]);
  await Promise.all([drain(0), drain(1)]);
  await cluster.run(50);
  t.is(ready().length, 1);
});

test('the next member waits for the monitor period, so a broken version reaches only one', async (t) => {
  const the = await running(t);
  the.cluster.behaviour = ({ specVersion }) =>
    specVersion === 1 ? {} : { end: { state: TaskState.FAILED, afterMs: 2_500 } };
  await the.updateAll();
  await the.cluster.run(2_000);
  t.regex(the.message(1), /db1 in availability group db is being updated$/);
  await the.cluster.run(10_000);
  t.deepEqual(the.states(), ['paused', 'updating', 'updating']);
  t.true(the.isServing(1) && the.isServing(2));
  t.regex(the.message(1), /update of service db1 .* has failed .*resume db2 --allow-downtime/);
  the.cluster.behaviour = () => SLOW;
  await the.updateAll();
  await the.cluster.until(() => the.states().every((state) => state === 'completed'));
  t.is(the.fewest(), 2);
});

test('an update repairs the broken members first', async (t) => {
  const the = await running(t);
  the.cluster.behaviour = () => NEVER_READY;
  for (const id of the.ids.slice(1)) {
    await the.cluster.update(id, forced);
    const service = the.cluster.service(id);
    const downtimeSpecVersion = service.specVersion;
    await the.cluster.fixture.writer.write([
      updateAction('service', { ...service, downtimeSpecVersion }),
    ]);
  }
  await the.cluster.until(() => the.ready().length === 1);
  the.cluster.behaviour = () => SLOW;
  await the.updateAll();
  await the.cluster.until(() => !the.isServing(0));
  t.is(the.ready().length, 2);
  await the.cluster.until(() => the.states().every((state) => state === 'completed'));
});

test('members with several replicas take turns, whatever their parallelism is', async (t) => {
  const update = { parallelism: 0, monitorNs: 1e8 };
  const spec = { ...STATELESS, update };
  const the = await running(t, [member(1, { ...spec, ...replicas(2) }), member(2, spec)]);
  await the.updateAll();
  await the.cluster.until(() => the.states().every((state) => state === 'completed'));
  t.is(the.fewest(), 2);
});

test('the update that removes the label still stops one member at a time', async (t) => {
  const the = await running(t);
  await the.updateAll((spec) => ({ ...forced(spec), labels: { [STACK_LABEL]: 'app' } }));
  await the.cluster.until(() => the.states().every((state) => state === 'completed'));
  t.is(the.fewest(), 2);
});

test('adding the label replaces no task', async (t) => {
  const services = [1, 2, 3].map((number) => member(number, { labels: {} }));
  const { cluster, ids, isServing } = await running(t, services);
  for (const id of ids)
    await cluster.update(id, (spec) => ({ ...spec, labels: { [AVAILABILITY_GROUP_LABEL]: 'db' } }));
  await cluster.run(500);
  t.true([0, 1, 2].every(isServing));
});

test('the update of one member leaves the versions of the others, which docker stack deploy has read', async (t) => {
  const { cluster, ids, isServing } = await running(t);
  const versions = () => ids.slice(1).map((id) => cluster.service(id).meta?.version);
  const before = versions();
  await cluster.update(ids[0] ?? '', forced);
  await cluster.until(() => !isServing(0));
  t.deepEqual(versions(), before);
});

test('the scheduler spreads the members, even if one node has fewer tasks', async (t) => {
  const cluster = await SimulatedCluster.start();
  t.teardown(() => cluster.stopLeading());
  const placement = { constraints: [`node.id!=${cluster.nodes[0]?.id}`] };
  const task = { ...STATELESS.task, placement };
  const web = await cluster.create(database({ name: 'web', ...replicas(8), task }));
  await cluster.until(() => cluster.serving(web).length === 8);
  const ids = await Promise.all(LAYOUTS['a group']().map((service) => cluster.create(service)));
  const nodeIds = () => ids.flatMap((id) => cluster.serving(id)).map(({ nodeId }) => nodeId);
  await cluster.until(() => nodeIds().length === 3);
  t.is(new Set(nodeIds()).size, 3);
});
