// Checks the port and protocol with which the proxies reach each task while a route changes.

import test, { type ExecutionContext } from 'ava';
import { previousTargetsOf } from '../../../../manager/model/routes/route-targets.ts';
import { Slot } from '../../../../manager/scheduling/orchestrator/draft.ts';
import { newTask } from '../../../../manager/scheduling/orchestrator/tasks.ts';
import { type ServiceSpec, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { routesOfTask } from '../../../../shared/model/http/service-routes.ts';
import { SimulatedCluster } from '../../../support/leader.ts';
import { serviceFixture, taskOf, taskSpecFixture } from '../../../support/objects.ts';

type Options = Record<string, string>;

const specOf = (image: string, options: Options): Pick<ServiceSpec, 'labels' | 'task'> => ({
  labels: Object.fromEntries(
    Object.entries({ host: 'a.test', ...options }).map(([key, value]) => [
      `shoal.http.${key}`,
      value,
    ]),
  ),
  task: taskSpecFixture({ container: { image } }),
});

async function setUp(t: ExecutionContext) {
  const cluster = await SimulatedCluster.start();
  t.teardown(() => cluster.stopLeading());
  const mode = { $case: 'replicated' as const, value: { replicas: 3 } };
  const id = await cluster.create(serviceFixture({ spec: { mode, ...specOf('web:1', {}) } }));
  await cluster.until(() => cluster.serving(id).length === 3);
  return { cluster, id };
}

test('each task keeps the port that it had before the update that replaces it', async (t) => {
  const { cluster, id } = await setUp(t);
  const taskIds = () => cluster.serving(id).map((task) => task.id);
  const before = taskIds();
  await cluster.update(id, (spec) => ({ ...spec, ...specOf('web:1', { port: '81' }) }));
  await cluster.until(() =>
    cluster.serving(id).every((task) => routesOfTask(task)[0]?.port === 81),
  );
  t.deepEqual(previousTargetsOf(cluster.service(id), cluster.serving(id)), []);
  t.deepEqual(taskIds(), before);

  const seen = new Set<string>();
  await cluster.update(id, (spec) => ({ ...spec, ...specOf('web:2', { port: '82' }) }));
  cluster.onStep = () => {
    const targets = previousTargetsOf(cluster.service(id), cluster.running(id));
    for (const task of cluster.running(id)) {
      const port = targets.find((each) => each.taskIds.includes(task.id))?.port ?? 82;
      seen.add(`${task.spec?.container?.image} ${port}`);
    }
  };
  await cluster.until(() => cluster.service(id).updateStatus?.state === 'completed');
  t.deepEqual([...seen].sort(), ['web:1 81', 'web:2 82']);
});

test('an outdated task and its restarts keep the target of the same address or name', (t) => {
  const first = serviceFixture({ specVersion: 1, spec: specOf('web:1', { port: '81' }) });
  const task = taskOf(first, { id: 'old', serviceLabels: first.spec?.labels ?? {} });
  const cases: [Options, string[]][] = [
    [{ port: '81', sticky: 'true' }, []],
    [{ port: '82' }, ['default 81 http']],
    [{ port: '81', protocol: 'grpc' }, ['default 81 http']],
    [{ host: 'b.test', port: '82' }, ['default 81 http']],
    [{ host: 'b.test', port: '82', '2.host': 'a.test', '2.port': '83' }, ['2 81 http']],
    [{ port: '81', 'new.host': 'b.test', 'new.port': '82' }, []],
  ];
  for (const [options, expected] of cases) {
    const service = serviceFixture({ specVersion: 2, spec: specOf('web:2', options) });
    const restarted = newTask(
      { newId: () => 'new', nowMs: 0, defaultLogDriver: undefined },
      service,
      {
        slot: new Slot('1', 1, ''),
        desiredState: TaskState.RUNNING,
        like: task,
      },
    );
    t.deepEqual(
      previousTargetsOf(service, [task, restarted]).map(
        ({ route, port, protocol, taskIds }) => `${route} ${port} ${protocol} ${taskIds}`,
      ),
      expected.map((target) => `${target} new,old`),
      JSON.stringify(options),
    );
  }
});

test('running tasks receive the new target of an ingress port', async (t) => {
  const { cluster, id } = await setUp(t);
  const publish = (targetPort: number) => {
    const port = {
      name: '',
      protocol: 'tcp',
      targetPort,
      publishedPort: 8080,
      publishMode: 'ingress',
    };
    return cluster.update(id, (spec) => ({ ...spec, endpoint: { mode: '', ports: [port] } }));
  };
  const targeting = (port: number) =>
    cluster.serving(id).flatMap((task) => (task.ports[0]?.targetPort === port ? task.id : []));
  await publish(80);
  await cluster.until(() => cluster.service(id).updateStatus?.state === 'completed');
  const before = targeting(80);
  await publish(3000);
  await cluster.until(() => targeting(3000).length === 3);
  t.deepEqual(targeting(3000), before);
});
