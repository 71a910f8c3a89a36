// Checks that replicated services converge and stay converged. The real allocator, orchestrator and scheduler run over
// the in-memory store with fake hosts and a manual clock.

import test from 'ava';
import { NodeAvailability, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { anonymousVolumeSource } from '../../../../shared/model/volume/derived-volumes.ts';
import { SimulatedCluster } from '../../../support/leader.ts';
import { serviceFixture } from '../../../support/objects.ts';

const replicas = (count: number) => ({
  mode: { $case: 'replicated' as const, value: { replicas: count } },
});

test('a service with five replicas runs on three nodes, with at most two on each', async (t) => {
  const cluster = await SimulatedCluster.start();
  const id = await cluster.create(serviceFixture({ spec: replicas(5) }));
  await cluster.until(() => cluster.serving(id).length === 5);
  const perNode = Map.groupBy(cluster.serving(id), (task) => task.nodeId);
  t.deepEqual([...perNode.values()].map((list) => list.length).sort(), [1, 2, 2]);
  t.deepEqual(
    cluster.tasks(id).map((task) => task.slot),
    [1, 2, 3, 4, 5],
  );
  await cluster.stopLeading();
});

test('creating and removing 100 tasks takes only a few Raft entries', async (t) => {
  const cluster = await SimulatedCluster.start();
  const { entries } = cluster.fixture.consensus;
  const id = await cluster.create(serviceFixture({ spec: replicas(100) }));
  const before = entries.length;
  await cluster.fixture.clock.advance(100); // The hosts do not run here, so only the leader writes.
  t.is(entries.length - before, 3); // One entry each for creating, allocating and assigning the tasks.
  await cluster.until(() => cluster.serving(id).length === 100);
  const { writer } = cluster.fixture;
  await writer.write([{ action: { $case: 'remove', value: { kind: 'service', id, version: 0 } } }]);
  const removing = entries.length;
  await cluster.fixture.clock.advance(100);
  t.is(entries.length - removing, 1);
  await cluster.until(() => cluster.tasks(id).length === 0);
  await cluster.stopLeading();
});

test('scaling down removes tasks from the fullest nodes, and scaling up reuses free slots', async (t) => {
  const cluster = await SimulatedCluster.start();
  const id = await cluster.create(serviceFixture({ spec: replicas(6) }));
  await cluster.until(() => cluster.serving(id).length === 6);
  await cluster.update(id, (spec) => ({ ...spec, ...replicas(3) }));
  await cluster.until(() => cluster.tasks(id).length === 3);
  t.is(new Set(cluster.serving(id).map((task) => task.nodeId)).size, 3);
  await cluster.update(id, (spec) => ({ ...spec, ...replicas(5) }));
  await cluster.until(() => cluster.serving(id).length === 5);
  t.deepEqual(
    cluster.tasks(id).map((task) => task.slot),
    [1, 2, 3, 4, 5],
  );
  await cluster.stopLeading();
});

test('scaling down keeps the first slot of a service with an anonymous volume, even if it is not running', async (t) => {
  const cluster = await SimulatedCluster.start();
  const source = anonymousVolumeSource('app', 'db', '/data');
  const task = {
    container: { image: 'db:1', mounts: [{ type: 'volume', source, target: '/data' }] },
  };
  cluster.behaviour = ({ slot }) => (slot === 1 ? { startMs: 600_000 } : {});
  const id = await cluster.create(serviceFixture({ spec: { ...replicas(2), task } }));
  await cluster.until(() => cluster.serving(id).length === 1);
  await cluster.update(id, (spec) => ({ ...spec, ...replicas(1) }));
  await cluster.until(() => cluster.tasks(id).length === 1);
  t.is(cluster.tasks(id)[0]?.slot, 1);
  await cluster.stopLeading();
});

test('tasks on a down node are replaced immediately, and are stopped when the node recovers', async (t) => {
  const cluster = await SimulatedCluster.start();
  const id = await cluster.create(serviceFixture({ spec: replicas(6) }));
  await cluster.until(() => cluster.serving(id).length === 6);
  const [node] = cluster.nodes;
  await cluster.down(node?.id ?? '');
  const downAtMs = cluster.nowMs;
  await cluster.until(() => cluster.serving(id).length === 6);
  t.true(cluster.nowMs - downAtMs <= 150, 'no restart delay is waited for');
  await cluster.up(node?.id ?? '');
  await cluster.run(1000);
  t.is(cluster.running(id).length, 6);
  await cluster.stopLeading();
});

test('tasks leave a drained node but stay on a paused node', async (t) => {
  const cluster = await SimulatedCluster.start();
  const id = await cluster.create(serviceFixture({ spec: replicas(6) }));
  await cluster.until(() => cluster.serving(id).length === 6);
  const [first, second] = cluster.nodes.map((node) => node.id);
  const set = (nodeId: string | undefined, availability: NodeAvailability) =>
    cluster.changeNode(nodeId ?? '', (node) => ({
      ...node,
      spec: { name: '', labels: {}, role: 0, ...node.spec, availability },
    }));
  await set(first, NodeAvailability.PAUSE);
  await cluster.run(1000);
  t.is(cluster.serving(id).filter((task) => task.nodeId === first).length, 2);
  await set(second, NodeAvailability.DRAIN);
  await cluster.run(1000);
  t.is(cluster.serving(id).length, 6);
  t.is(cluster.serving(id).filter((task) => task.nodeId === second).length, 0);
  t.is(cluster.serving(id).filter((task) => task.nodeId === first).length, 2);
  await cluster.stopLeading();
});

test('failed tasks restart with increasing backoff, and the history stays short', async (t) => {
  const cluster = await SimulatedCluster.start({
    behaviour: () => ({ startMs: 20, end: { state: TaskState.FAILED, afterMs: 20 } }),
  });
  const id = await cluster.create(serviceFixture({ spec: replicas(1) }));
  const madeAtMs: number[] = [];
  const seen = new Set<string>();
  cluster.onStep = () => {
    for (const task of cluster.tasks(id)) {
      if (!seen.has(task.id)) madeAtMs.push(task.startNotBeforeMs || cluster.nowMs);
      seen.add(task.id);
    }
    t.true(cluster.tasks(id).length <= 6);
  };
  await cluster.run(120_000);
  const pauses = madeAtMs.slice(1).map((atMs, i) => atMs - (madeAtMs[i] ?? 0));
  const seconds = pauses.slice(0, 6).map((ms) => Math.round(ms / 100) / 10);
  t.deepEqual(seconds, [0.2, 1, 5, 10, 30, 30]);
  await cluster.stopLeading();
});
