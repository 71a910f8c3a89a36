import test from 'ava';
import {
  internalAddressesOf,
  internalRouteObstacle,
} from '../../../../manager/model/routes/internal-routes.ts';
import { Store } from '../../../../manager/store/store.ts';
import { createAction } from '../../../../manager/store/tables.ts';
import {
  MeshPhase,
  Network,
  ServiceSpec,
  Task,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { nodeFixture, serviceFixture } from '../../../support/objects.ts';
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
