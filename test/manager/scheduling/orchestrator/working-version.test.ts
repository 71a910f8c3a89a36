// Checks that the working version serves a route while the only task of an update does not open its port.

import test, { type ExecutionContext } from 'ava';
import { servesRoutes } from '../../../../manager/model/routes/route-readiness.ts';
import { updateAction } from '../../../../manager/store/tables.ts';
import { ServiceSpec, type Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { withReplicas } from '../../../../shared/model/service/replicas.ts';
import { type Behaviour, SimulatedCluster } from '../../../support/leader.ts';
import { serviceFixture } from '../../../support/objects.ts';

const LABELS = { 'shoal.http.host': 'shop.test', 'autoscale.max': '9', 'autoscale.latency': '1s' };
const NEVER = Number.POSITIVE_INFINITY;
const imageOf = (task: Task) => task.spec?.container?.image;

type Options = Readonly<{ listensMs: number; old?: Partial<Behaviour>; mounts?: object[] }>;

/** Starts a service in the state after an update at zero replicas. The working version takes 8 s to listen. */
async function updateAtZero(t: ExecutionContext, { listensMs, old, mounts = [] }: Options) {
  const cluster = await SimulatedCluster.start({
    nodes: 1,
    behaviour: (task) =>
      imageOf(task) === 'web:2' ? { listensMs, portError: 'closed' } : { listensMs: 8000, ...old },
  });
  t.teardown(() => cluster.stopLeading());
  const specOf = (image: string, replicas: number) =>
    ServiceSpec.fromPartial({
      name: 'web',
      labels: LABELS,
      mode: { $case: 'replicated', value: { replicas } },
      task: { container: { image, mounts } },
    });
  const spec = specOf('web:1', 0);
  const id = await cluster.create(serviceFixture({ spec, automaticOrder: true }));
  await cluster.run(100);
  await cluster.fixture.writer.write([
    updateAction('service', {
      ...cluster.service(id),
      spec: specOf('web:2', 1),
      specVersion: 2,
      updateStatus: {
        state: 'updating',
        startedAtMs: cluster.nowMs,
        completedAtMs: 0,
        message: '',
      },
      workingVersion: { spec, specVersion: 1, sinceMs: 0, failedSpecVersion: 0, obstacle: '' },
    }),
  ]);
  await cluster.run(12_000);
  return { cluster, id, served: () => cluster.tasks(id).filter(servesRoutes).map(imageOf) };
}

test('the working version serves until a slow new task listens', async (t) => {
  const { cluster, id, served } = await updateAtZero(t, { listensMs: 15_000 });
  t.deepEqual(served(), ['web:1']);
  t.is(cluster.service(id).updateStatus?.state, 'updating');
  cluster.onStep = () => t.not(served().length, 0);
  await cluster.until(() => cluster.service(id).updateStatus?.state === 'completed');
  await cluster.run(1000);
  t.deepEqual(cluster.serving(id).map(imageOf), ['web:2']);
});

test('added replicas get the working version while the new task does not listen', async (t) => {
  const { cluster, id, served } = await updateAtZero(t, { listensMs: NEVER });
  const service = cluster.service(id);
  const spec = service.spec && withReplicas(service.spec, 3);
  await cluster.fixture.writer.write([updateAction('service', { ...service, spec })]);
  await cluster.run(12_000);
  t.deepEqual(served(), ['web:1', 'web:1', 'web:1']);
});

test('a working version that fails is not started in a tight loop', async (t) => {
  const old = { end: { state: TaskState.FAILED, afterMs: 0 } };
  const { cluster, id } = await updateAtZero(t, { listensMs: NEVER, old });
  t.true(cluster.tasks(id).length <= 4);
});

test('the working version does not start beside a task that writes data', async (t) => {
  const mounts = [{ type: 'bind', source: '/data', target: '/data' }];
  const { cluster, id } = await updateAtZero(t, { listensMs: NEVER, mounts });
  t.deepEqual(cluster.tasks(id).map(imageOf), ['web:2']);
});
