import test from 'ava';
import {
  networkLookup,
  readyTasks,
  resolveOnNetworks,
} from '../../../../manager/integrations/outbound/service-networks.ts';
import { NodeState, type Service, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { ALLOW_FROM_LABEL, STACK_LABEL } from '../../../../shared/labels/names.ts';
import { networkFixture, nodeFixture, serviceFixture, taskOf } from '../../../support/objects.ts';
import { storeFixture } from '../../../support/store.ts';

const NETWORKS = [
  networkFixture({ id: 'own' }),
  networkFixture({ id: 'shared', spec: { name: 'shared', driver: 'overlay' } }),
  networkFixture({ id: 'foreign', spec: { name: 'foreign', driver: 'overlay' } }),
  networkFixture({ id: 'lan', spec: { name: 'lan', driver: 'macvlan' } }),
];

/** Returns a service whose stack is the part of its name before the underscore. */
function service(name: string, target: string, aliases: string[] = [], labels = {}): Service {
  const stack = name.includes('_') ? { [STACK_LABEL]: name.split('_')[0] ?? '' } : {};
  const networks = target.split(' ').map((each) => ({ target: each, aliases }));
  return serviceFixture({ spec: { name, labels: { ...stack, ...labels }, task: { networks } } });
}

const worker = service('shop_worker', 'own shared lan host');
const only = (names: string) => ({ [ALLOW_FROM_LABEL]: names });

const ROWS: readonly [string, string, readonly Service[], string | RegExp | undefined][] = [
  ['a short name', 'redis', [service('shop_redis', 'own')], 'shop_redis'],
  ['a full name', 'shop_redis', [service('shop_redis', 'own')], 'shop_redis'],
  ['the service itself', 'worker', [], 'shop_worker'],
  ['an alias in any case', 'cache', [service('shop_redis', 'own', ['Cache'])], 'shop_redis'],
  ['an alias of another stack', 'redis', [service('db_redis', 'shared', ['redis'])], 'db_redis'],
  [
    'the own stack before other services',
    'redis',
    [service('redis', 'shared'), service('shop_redis', 'own')],
    'shop_redis',
  ],
  [
    'an ambiguous alias',
    'redis',
    [service('a_redis', 'shared', ['redis']), service('b_redis', 'shared', ['redis'])],
    /both a_redis and b_redis/,
  ],
  [
    "a foreign alias with the team's prefix",
    'shop_x',
    [service('db_x', 'shared', ['shop_x'])],
    undefined,
  ],
  ['a service on another network', 'redis', [service('shop_redis', 'foreign')], undefined],
  ['a service on a node-local network', 'redis', [service('shop_redis', 'lan')], undefined],
  ['a service on the host network', 'redis', [service('shop_redis', 'host')], undefined],
  ['a name with a dot', 'db.example', [service('shop_db', 'own', ['db.example'])], undefined],
  ['a policy that allows it', 'db', [service('shop_db', 'own', [], only('worker'))], 'shop_db'],
  ['a policy that blocks it', 'db', [service('shop_db', 'own', [], only('web'))], /allow-from/],
];

for (const [title, host, services, expected] of ROWS) {
  test(`resolveOnNetworks() with ${title}`, async (t) => {
    const { store } = await storeFixture({ network: NETWORKS, service: [worker, ...services] });
    if (worker.spec === undefined) return t.fail();
    const found = resolveOnNetworks(networkLookup(store), worker.spec, host);
    const result = found.kind === 'service' ? found.service.spec?.name : found.hint;
    if (expected instanceof RegExp) t.regex(result ?? '', expected);
    else t.is(result, expected);
  });
}

test('readyTasks() returns only healthy tasks on the network whose node is up', async (t) => {
  const [network = networkFixture()] = NETWORKS;
  const redis = service('shop_redis', 'own');
  const task = (id: string, fields = {}) =>
    taskOf(redis, {
      id,
      nodeId: 'up',
      status: { state: TaskState.RUNNING, healthy: true },
      networks: [{ networkId: 'own', addresses: ['10.0.1.5/24'] }],
      ...fields,
    });
  const { store } = await storeFixture({
    node: [
      nodeFixture({ id: 'up' }),
      nodeFixture({ id: 'down', status: { state: NodeState.DOWN } }),
    ],
    task: [
      task('ready'),
      task('lost', { nodeId: 'down' }),
      task('stopping', { desiredState: TaskState.SHUTDOWN }),
      task('starting', { status: { state: TaskState.RUNNING } }),
      task('detached', { networks: [] }),
      task('on-host', { spec: { networks: [{ target: 'own' }, { target: 'host' }] } }),
    ],
  });
  t.deepEqual(
    readyTasks(store, { service: redis, network }).map(({ id }) => id),
    ['ready'],
  );
});
