// Checks which tasks run on a node that can only connect outward. The real loops run over the in-memory store with fake
// hosts and a manual clock.

import test from 'ava';
import { explainService } from '../../../../manager/api/control/services/explain-service.ts';
import { agentClusterInfo } from '../../../../manager/model/nodes/agent-cluster-info.ts';
import { createAction } from '../../../../manager/store/tables.ts';
import {
  NodeAvailability,
  NodeDescription,
  NodeSpec,
  OverlayReach,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { SimulatedCluster } from '../../../support/leader.ts';
import { networkFixture, serviceFixture } from '../../../support/objects.ts';

type Spec = NonNullable<NonNullable<Parameters<typeof serviceFixture>[0]>['spec']>;
const { SUSPECT, UNREACHABLE } = OverlayReach;
const OVERLAY = networkFixture({ spec: { name: 'app', driver: 'overlay' } });
const PORT = { protocol: 'tcp', targetPort: 80, publishedPort: 8080 };
const PUBLISHED: Spec = { endpoint: { ports: [{ ...PORT, publishMode: 'ingress' }] } };
const networks = [{ target: OVERLAY.id }];
const replicas = (count: number): Spec => ({
  mode: { $case: 'replicated', value: { replicas: count } },
});
const mounting = (type: string, source: string): Spec => ({
  task: { container: { image: 'db:1', mounts: [{ type, source, target: '/data' }] } },
});

async function start() {
  const cluster = await SimulatedCluster.start({ nodes: 2 });
  await cluster.fixture.writer.write([createAction('network', OVERLAY)]);
  const [natted = '', other = ''] = cluster.nodes.map(({ id }) => id);
  let created = 0;
  return {
    cluster,
    natted,
    other,
    create: (spec: Spec) =>
      cluster.create(serviceFixture({ spec: { name: `s${created++}`, ...replicas(2), ...spec } })),
    setReach: (overlayReach?: OverlayReach) =>
      cluster.changeNode(natted, (node) => ({
        ...node,
        description: NodeDescription.fromPartial({ ...node.description, overlayReach }),
      })),
    setOther: (availability: NodeAvailability) =>
      cluster.changeNode(other, (node) => ({
        ...node,
        spec: NodeSpec.fromPartial({ ...node.spec, availability }),
      })),
    /** Lets the cluster settle, and returns a service's number of tasks on the outward-only node and on the other one. */
    async spread(id: string) {
      await cluster.run(500);
      const tasks = cluster.serving(id);
      return [natted, other].map((node) => tasks.filter(({ nodeId }) => nodeId === node).length);
    },
  };
}

for (const [what, spec, expected] of [
  ['a published port', PUBLISHED, [0, 2]],
  ['an HTTP route', { labels: { 'shoal.http.host': 'a.test', 'shoal.http.port': '80' } }, [0, 2]],
  ['an overlay network', { task: { networks } }, [0, 2]],
  ['a CSI controller', { labels: { 'shoal.csi.id': 'd', 'shoal.csi.type': 'controller' } }, [0, 2]],
  ['no network', {}, [1, 1]],
  ['a host-mode port', { endpoint: { ports: [{ ...PORT, publishMode: 'host' }] } }, [1, 1]],
  ['the global mode', { ...PUBLISHED, mode: { $case: 'global', value: {} } }, [1, 1]],
] satisfies [string, Spec, number[]][]) {
  test(`a new service with ${what} is spread as ${expected}`, async (t) => {
    const { cluster, create, setReach, spread } = await start();
    await setReach(SUSPECT);
    t.deepEqual(await spread(await create(spec)), expected);
    await cluster.stopLeading();
  });

  test(`a running service with ${what} is spread as ${expected} after a confirmed detection`, async (t) => {
    const { cluster, create, setReach, spread } = await start();
    const id = await create(spec);
    t.deepEqual(await spread(id), [1, 1]);
    await setReach(UNREACHABLE);
    t.deepEqual(await spread(id), expected);
    await cluster.stopLeading();
  });
}

test('unconfirmed detections and leader changes replace no task and stop no traffic', async (t) => {
  const { cluster, natted, create, setReach, spread } = await start();
  const id = await create(PUBLISHED);
  await spread(id);
  const withoutTraffic = () => agentClusterInfo(cluster.fixture.store).unreachableNodeIds;
  for (const reach of [SUSPECT, undefined, SUSPECT]) {
    await setReach(reach);
    await cluster.stopLeading();
    cluster.lead();
    await spread(id);
    t.deepEqual([cluster.tasks(id).length, withoutTraffic()], [2, []]);
  }
  await setReach(UNREACHABLE);
  await spread(id);
  t.deepEqual(withoutTraffic(), [natted]);
  const reasons = cluster.tasks(id).flatMap(({ stopReason }) => stopReason ?? []);
  t.deepEqual(reasons, ['its node can only connect outward']);
  await cluster.stopLeading();
});

test('tasks stay until a reachable node is available', async (t) => {
  const { cluster, create, setReach, setOther, spread } = await start();
  await setOther(NodeAvailability.DRAIN);
  await setReach(UNREACHABLE);
  const id = await create(PUBLISHED);
  t.deepEqual(await spread(id), [2, 0]);
  await setOther(NodeAvailability.PAUSE);
  t.deepEqual(await spread(id), [2, 0]);
  await setOther(NodeAvailability.ACTIVE);
  t.deepEqual(await spread(id), [0, 2]);
  await cluster.stopLeading();
});

test('a published service that is constrained to the node waits with a reason', async (t) => {
  const { cluster, natted, create, setReach, spread } = await start();
  await setReach(UNREACHABLE);
  const placement = { constraints: [`node.id==${natted}`] };
  const id = await create({ ...PUBLISHED, task: { placement } });
  t.deepEqual(await spread(id), [0, 0]);
  t.regex(cluster.tasks(id)[0]?.status?.err ?? '', /1 node can only connect outward/);
  const { nodes } = explainService(cluster.fixture, id);
  t.regex(nodes.find(({ nodeId }) => nodeId === natted)?.refusal ?? '', /only connect outward/);
  await setReach();
  t.deepEqual(await spread(id), [2, 0]);
  await cluster.stopLeading();
});

test('services can share an overlay network on the node while no other node needs it', async (t) => {
  const { cluster, natted, create, setReach, spread } = await start();
  await setReach(UNREACHABLE);
  const pinned = { task: { networks, placement: { constraints: [`node.id==${natted}`] } } };
  t.deepEqual(await spread(await create(pinned)), [2, 0]);
  t.deepEqual(await spread(await create(pinned)), [2, 0]);
  t.deepEqual(await spread(await create({ task: { networks } })), [0, 2]);
  t.deepEqual(await spread(await create(pinned)), [0, 0]);
  await cluster.stopLeading();
});

for (const [what, spec, count, restartsThere] of [
  ['a recorded local volume', mounting('volume', 'data'), 1, true],
  ['a local volume without a record', mounting('volume', 'data'), 2, true],
  ['a writable bind mount', mounting('bind', '/srv'), 1, false],
  ['no restart policy', { task: { restart: { condition: 'none' } } }, 1, false],
] satisfies [string, Spec, number, boolean][]) {
  test(`a task with ${what} stays on the node`, async (t) => {
    const { cluster, create, setReach, setOther, spread } = await start();
    await setOther(NodeAvailability.PAUSE);
    const id = await create({ ...PUBLISHED, ...spec, ...replicas(count) });
    await spread(id);
    await setOther(NodeAvailability.ACTIVE);
    await setReach(UNREACHABLE);
    t.deepEqual([await spread(id), cluster.tasks(id).length], [[count, 0], count]);
    t.regex(explainService(cluster.fixture, id).tasks[0]?.reason ?? '', /receives no traffic/);
    if (restartsThere) {
      const old = cluster.serving(id).map((task) => task.id);
      const end = { state: TaskState.FAILED, afterMs: 1 };
      cluster.behaviour = (task) => (old.includes(task.id) ? { end } : {});
      await cluster.until(() => cluster.tasks(id).length === 2 * count);
      await cluster.until(() => cluster.serving(id).length === count);
      t.deepEqual(await spread(id), [count, 0]);
    }
    await cluster.stopLeading();
  });
}

test('a node gets no task, and attracts none from an unreachable node, until it is admitted', async (t) => {
  const { cluster, other, create, setReach, spread } = await start();
  const setProblem = (joinProblem?: string) =>
    cluster.changeNode(other, (node) => ({
      ...node,
      description: NodeDescription.fromPartial({ ...node.description, joinProblem }),
    }));
  await setProblem('no path');
  const site = await create(PUBLISHED);
  const everywhere = await create({ mode: { $case: 'global', value: {} } });
  t.deepEqual(await spread(site), [2, 0]);
  await setReach(UNREACHABLE);
  t.deepEqual(
    [await spread(site), await spread(everywhere)],
    [
      [2, 0],
      [1, 0],
    ],
  );
  await setReach(undefined);
  await setProblem(undefined);
  t.deepEqual(await spread(everywhere), [1, 1]);
  await cluster.stopLeading();
});
