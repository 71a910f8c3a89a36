import test from 'ava';
import {
  closingRoutesOf,
  internalAddressesOf,
  internalRouteObstacle,
} from '../../../../manager/model/routes/internal-routes.ts';
import { previousTargetsOf } from '../../../../manager/model/routes/route-targets.ts';
import { ingressFieldsOf } from '../../../../manager/nodes/dispatcher/item-of.ts';
import { Store } from '../../../../manager/store/store.ts';
import { createAction } from '../../../../manager/store/tables.ts';
import {
  MeshPhase,
  Network,
  ServiceSpec,
  Task,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { nodeFixture, serviceFixture, taskFixture } from '../../../support/objects.ts';
import { applyDirect } from '../../../support/store.ts';

const labels = { 'shoal.http.internal': 'true' };
const specOn = (...targets: string[]) =>
  ServiceSpec.fromPartial({
    name: 'api',
    labels,
    task: { networks: targets.map((target) => ({ target })) },
  });
const service = serviceFixture({
  spec: specOn('plain', 'secret'),
  endpoint: {
    virtualIps: [
      { networkId: 'ingress', address: '10.0.0.2/24' },
      { networkId: 'plain', address: '10.0.1.2/24' },
      { networkId: 'plain', address: 'fd00::2/64' },
      { networkId: 'secret', address: '10.0.2.2/24' },
    ],
  },
});

function storeWith(phase: MeshPhase): Store {
  const store = new Store();
  const specs = {
    ingress: { ingress: true },
    plain: {},
    secret: { driverOptions: { encrypted: '' } },
  };
  applyDirect(store, [
    createAction('node', nodeFixture({ id: 'n', mesh: { phase } })),
    ...Object.entries(specs).map(([id, spec]) =>
      createAction(
        'network',
        Network.fromPartial({ id, spec: { name: id, driver: 'overlay', ...spec } }),
      ),
    ),
  ]);
  return store;
}

test('the calls of an encrypted network reach the proxies only while the mesh encrypts them', (t) => {
  const [without, enforced] = [storeWith(MeshPhase.SENDING), storeWith(MeshPhase.ENFORCED)];
  t.deepEqual(internalAddressesOf(without, service, []), { byNetwork: { plain: '10.0.1.2' } });
  t.regex(internalRouteObstacle(without, specOn('secret')) ?? '', /network secret.*--mesh/);
  t.deepEqual(internalAddressesOf(enforced, service, [])?.byNetwork, {
    plain: '10.0.1.2',
    secret: '10.0.2.2',
  });
  t.is(internalRouteObstacle(enforced, specOn('secret')), undefined);
});

test('calls go to the tasks while one from before the route runs', (t) => {
  const addressesWith = (desiredState: TaskState, serviceLabels = {}) =>
    internalAddressesOf(storeWith(MeshPhase.OFF), service, [
      Task.fromPartial({ desiredState, serviceLabels, status: { state: TaskState.RUNNING } }),
    ]);
  t.is(addressesWith(TaskState.RUNNING), undefined);
  t.truthy(addressesWith(TaskState.SHUTDOWN));
  t.truthy(addressesWith(TaskState.RUNNING, labels));
});

test('an internal route needs an overlay network, which a deployment may not have created yet', (t) => {
  const store = storeWith(MeshPhase.OFF);
  t.regex(internalRouteObstacle(store, specOn()) ?? '', /no overlay network/);
  t.is(internalRouteObstacle(store, specOn('new')), undefined);
});

test('a removed internal route is closing until its tasks have stopped', (t) => {
  const routesOn = (...ports: number[]) =>
    Object.fromEntries(
      ports.flatMap((port, index) => [
        [`shoal.http.r${index}.internal`, 'true'],
        [`shoal.http.r${index}.port`, `${port}`],
      ]),
    );
  const taskIn = (state: TaskState) =>
    taskFixture({
      nodeId: 'n',
      serviceLabels: routesOn(80, 90),
      status: { state },
    });
  const task = taskIn(TaskState.RUNNING);
  const withPorts = (...ports: number[]) =>
    serviceFixture({ spec: { labels: routesOn(...ports) } });
  const closing = (...ports: number[]) =>
    closingRoutesOf(withPorts(...ports), [task]).map(({ name, port }) => `${name} ${port}`);
  t.deepEqual(closing(80, 90), []);
  t.deepEqual(closing(), ['r0 80', 'r1 90']);
  t.deepEqual(closing(90), ['closing-80 80']);
  t.deepEqual(previousTargetsOf(withPorts(90), [task]), [], 'the other route keeps its port');
  t.deepEqual(closingRoutesOf(withPorts(), [taskIn(TaskState.SHUTDOWN)]), []);
});

test('the proxies still reach the tasks of a closing route if their service publishes a port', (t) => {
  const store = storeWith(MeshPhase.OFF);
  const ports = [{ targetPort: 80, publishedPort: 80 }];
  const published = serviceFixture({ endpoint: { ports } });
  t.is(ingressFieldsOf(store, published), undefined);
  const task = taskFixture({ serviceId: published.id, serviceLabels: labels, ports });
  applyDirect(store, [createAction('task', task)]);
  t.deepEqual(ingressFieldsOf(store, published), { http: { ports: [] } });
});
