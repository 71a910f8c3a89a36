// Runs canary updates through the real leader loops. Fake proxies split the requests as the managers specify.

import test, { type ExecutionContext } from 'ava';
import { runCanaryAnalysis } from '../../../../manager/integrations/traffic/canary-loop.ts';
import { TrafficMonitor } from '../../../../manager/integrations/traffic/monitor.ts';
import { listRoutes } from '../../../../manager/integrations/traffic/route-status.ts';
import { serviceRoutesOf } from '../../../../manager/model/routes/routes.ts';
import { isUnderAnalysis } from '../../../../manager/model/services/canary.ts';
import { toStoreObject, updateAction } from '../../../../manager/store/tables.ts';
import { WatchEvent } from '../../../../shared/gen/shoal/v1/control.ts';
import { type ServiceSpec, type Task, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { swarmEvents } from '../../../../shared/model/cluster/swarm-events.ts';
import { withReplicas } from '../../../../shared/model/service/replicas.ts';
import { SimulatedCluster } from '../../../support/leader.ts';
import { serviceFixture, taskSpecFixture } from '../../../support/objects.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { NO_PROBES, routeSample } from '../../../support/traffic.ts';

const LABELS = {
  'shoal.http.host': 'shop.test',
  'shoal.update-canary-share': '20%',
  'shoal.update-canary-analysis': '5s',
};
const imageOf = (task: Task) => task.spec?.container?.image;

type Options = Readonly<{ replicas?: number; labels?: object; rate?: number; faults?: number }>;

async function updating(t: ExecutionContext, image: string, options: Options = {}) {
  const { replicas = 3, labels, rate = 500, faults } = options;
  let traffic: TrafficMonitor | undefined;
  const cluster = await SimulatedCluster.start({
    ...(faults && { faults: new SeededRandom(faults) }),
    loop: (deps, signal) => {
      traffic = new TrafficMonitor({ ...deps, ...NO_PROBES });
      return Promise.all([traffic.run(signal), runCanaryAnalysis({ ...deps, traffic }, signal)]);
    },
  });
  t.teardown(() => cluster.stopLeading());
  const { store, writer } = cluster.fixture;
  const spec = {
    labels: { ...LABELS, ...labels },
    mode: { $case: 'replicated' as const, value: { replicas } },
    update: { parallelism: 1, monitorNs: 1e9 },
    rollback: { parallelism: 1, monitorNs: 1e9 },
  };
  const id = await cluster.create(serviceFixture({ spec }));
  await cluster.until(() => cluster.serving(id).length === replicas);
  const split = () => serviceRoutesOf(store, cluster.service(id))?.canary;
  const status = () => cluster.service(id).updateStatus;
  const images = () => cluster.serving(id).map(imageOf).sort();
  const events: string[] = [];
  store.onCommit(({ changes }) => {
    for (const change of changes) {
      if (change.table !== 'service' || change.previous === undefined) continue;
      const [object, previous] = [change.object, change.previous].map((each) =>
        toStoreObject('service', each),
      );
      const [event] = swarmEvents({
        ...WatchEvent.fromPartial({ action: 'update' }),
        object,
        previous,
      });
      if (event?.attributes.message) events.push(event.attributes.message);
    }
  });
  cluster.onStep = () => {
    if (cluster.nowMs % 1_000 !== 0) return;
    const { taskIds = [], share = 0 } = split() ?? {};
    const canary = cluster.serving(id).find((task) => taskIds.includes(task.id));
    const requests = canary === undefined ? 0 : Math.round(rate * share);
    const version = canary && imageOf(canary);
    const errors = version === 'web:bad' ? requests / 10 : 0;
    const routes = [
      routeSample({ serviceId: id, requests: rate - requests }),
      routeSample(
        { serviceId: id, canary: true, requests, errors },
        version === 'web:slow' ? 200 : 20,
      ),
    ];
    const samples = { samples: [], knocks: [], proxy: { windowMs: 1_000, routes } };
    traffic?.report({ nodes: [{ nodeId: 'proxy', ageMs: 0, samples }] });
  };
  const change = (edit: (spec: ServiceSpec) => ServiceSpec) => {
    const service = cluster.service(id);
    return writer.write([
      updateAction('service', { ...service, spec: service.spec && edit(service.spec) }),
    ]);
  };
  const reaches = (state: string) => cluster.until(() => status()?.state === state);
  const analysis = () => cluster.until(() => isUnderAnalysis(cluster.service(id)));
  await cluster.update(id, (old) => ({ ...old, task: taskSpecFixture({ container: { image } }) }));
  const route = () => traffic && listRoutes(store, traffic).routes[0];
  return { cluster, id, route, split, status, images, events, change, reaches, analysis };
}

test('a good canary gets its share from its first moment, and is promoted', async (t) => {
  const { cluster, id, split, status, images, events, reaches } = await updating(t, 'web:2');
  let checks = 0;
  cluster.fixture.store.onCommit(() => {
    const canaries = cluster.running(id).filter((task) => imageOf(task) === 'web:2');
    if (canaries.length === 0 || status()?.canaryResult !== undefined) return;
    t.deepEqual(split(), { taskIds: canaries.map((task) => task.id), share: 0.2 });
    checks += 1;
  });
  await reaches('completed');
  t.true(checks > 0);
  t.deepEqual(images(), ['web:2', 'web:2', 'web:2']);
  t.regex(status()?.message ?? '', /^update completed: canary passed with 0% errors against 0%/);
  t.deepEqual(events, [status()?.canaryResult]);
  t.is(split(), undefined);
});

for (const [image, faults, reason] of [
  ['web:bad', 0, /^rollback completed: canary failed with 10% errors against 0% \(\d+ canary/],
  ['web:bad', 1, /canary failed with 10% errors/],
  ['web:bad', 2, /canary failed with 10% errors/],
  ['web:slow', 0, /canary failed with a p50 latency of \d{3} ms against \d\d ms/],
] as const) {
  test(`the canary ${image} is rolled back, with the seed ${faults} for failing writes`, async (t) => {
    const { status, images, events, reaches } = await updating(t, image, { faults });
    await reaches('rollback_completed');
    t.deepEqual(images(), ['web:1', 'web:1', 'web:1']);
    t.regex(status()?.message ?? '', reason);
    t.is(events.length, 1);
  });
}

test("the list of routes does not attribute an earlier canary's errors to the next one", async (t) => {
  const { cluster, id, route, reaches, analysis } = await updating(t, 'web:bad');
  await reaches('rollback_completed');
  await cluster.update(id, (old) => ({
    ...old,
    task: taskSpecFixture({ container: { image: 'web:2' } }),
  }));
  await analysis();
  await cluster.run(4_000);
  t.like(route(), { readyBackends: 3, canary: { share: 0.2, traffic: { errorsPerSecond: 0 } } });
  t.true((route()?.traffic?.errorsPerSecond ?? 0) > 0);
});

test('a new leader continues the analysis, and added replicas run the old version', async (t) => {
  const { cluster, images, change, reaches, analysis, status } = await updating(t, 'web:2');
  await analysis();
  await change((spec) => withReplicas(spec, 4));
  await cluster.run(3_000);
  await cluster.stopLeading();
  cluster.lead();
  await cluster.run(4_000);
  t.deepEqual(images(), ['web:1', 'web:1', 'web:1', 'web:2']);
  t.is(status()?.message, 'comparing the canary with the old version for 5s');
  await reaches('completed');
});

test('a canary without traffic waits for the operator', async (t) => {
  const { status, split, reaches } = await updating(t, 'web:2', { rate: 0 });
  await reaches('paused');
  t.regex(
    status()?.message ?? '',
    /^canary inconclusive with fewer than 100 .*shoal rollout promote/,
  );
  t.is(status()?.heldBy, 'canary');
  t.is(split()?.share, 0.2);
});

test('a canary that exits during the analysis is rolled back', async (t) => {
  const { cluster, status, reaches } = await updating(t, 'web:2', { rate: 0 });
  cluster.behaviour = (task) =>
    imageOf(task) === 'web:2' ? { end: { state: TaskState.FAILED, afterMs: 3_000 } } : {};
  await reaches('rollback_completed');
  t.regex(status()?.message ?? '', /canary failed because task \S+\.1 \(\w+\) exited/);
});

for (const replicas of [0, 1]) {
  test(`a service with ${replicas} replicas is updated without an analysis`, async (t) => {
    const { status, reaches } = await updating(t, 'web:2', { replicas });
    await reaches('completed');
    t.regex(status()?.message ?? '', /canary analysis skipped because no task of the old version/);
  });
}

test('one old task remains, and the default share is that of the tasks', async (t) => {
  const labels = { 'shoal.update-canary': '9', 'shoal.update-canary-share': '' };
  const { images, split, analysis } = await updating(t, 'web:2', { replicas: 4, labels });
  await analysis();
  t.deepEqual(images(), ['web:1', 'web:2', 'web:2', 'web:2']);
  t.is(split()?.share, 0.75);
});

test('removing the analysis label hands the canary to the operator', async (t) => {
  const { status, change, reaches, analysis } = await updating(t, 'web:2');
  await analysis();
  await change((spec) => ({ ...spec, labels: { 'shoal.update-canary': '1' } }));
  await reaches('paused');
  t.regex(status()?.message ?? '', /^canary analysis turned off: use "shoal rollout promote/);
});
