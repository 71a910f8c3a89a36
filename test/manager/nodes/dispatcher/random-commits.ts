// Generates random commits on a small store.
import type { Store } from '../../../../manager/store/store.ts';
import { createAction, removeAction, updateAction } from '../../../../manager/store/tables.ts';
import type { TableName, Tables } from '../../../../manager/store/types.ts';
import { NodeState, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../../shared/gen/shoal/v1/store.ts';
import {
  configFixture,
  networkFixture,
  nodeFixture,
  secretFixture,
  serviceFixture,
  taskFixture,
} from '../../../support/objects.ts';
import fc from '../../../support/properties.ts';

export const NODES = ['n1', 'n2', 'n3'];
const NETWORKS = ['a', 'b', 'ingress'];
const TASKS = ['t1', 't2', 't3', 't4', 't5'];
const SERVICES = ['s1', 's2'];

/** Autoscaling settings that need different kinds of sampling, or none. */
const AUTOSCALE = [
  { max: 3 },
  { max: 3, min: 0, metrics: [{ kind: { $case: 'requests' as const, value: { perReplica: 5 } } }] },
  { max: 3, metrics: [{ kind: { $case: 'http' as const, value: { url: 'http://x' } } }] },
  { max: 3, mode: 'off' },
];

const taskArbitrary = fc.record({
  id: fc.constantFrom(...TASKS),
  nodeId: fc.constantFrom('', ...NODES),
  serviceId: fc.constantFrom(...SERVICES),
  state: fc.constantFrom(
    TaskState.PENDING,
    TaskState.ASSIGNED,
    TaskState.RUNNING,
    TaskState.COMPLETE,
    TaskState.FAILED,
  ),
  desired: fc.constantFrom(TaskState.RUNNING, TaskState.SHUTDOWN, TaskState.REMOVE),
  healthy: fc.boolean(),
  hostname: fc.constantFrom('', '', 'box'),
  targetPort: fc.constantFrom(80, 80, 81),
  networks: fc.subarray(NETWORKS),
  secrets: fc.subarray(['x', 'y']),
  configs: fc.subarray(['p', 'q']),
});

const stepArbitrary = fc.oneof(
  fc.record({ kind: fc.constant('task' as const), put: taskArbitrary }),
  fc.record({
    kind: fc.constant('state' as const),
    id: fc.constantFrom(...TASKS),
    healthy: fc.boolean(),
  }),
  fc.record({
    kind: fc.constant('node' as const),
    id: fc.constantFrom(...NODES),
    state: fc.constantFrom(NodeState.READY, NodeState.DOWN),
    address: fc.constantFrom('', '10.0.0.1', '10.0.0.2'),
  }),
  fc.record({
    kind: fc.constant('service' as const),
    id: fc.constantFrom(...SERVICES),
    vips: fc.subarray(NETWORKS),
    alias: fc.constantFrom('one', 'two'),
    autoscale: fc.constantFrom(undefined, ...AUTOSCALE),
  }),
  fc.record({
    kind: fc.constant('network' as const),
    id: fc.constantFrom(...NETWORKS),
    vni: fc.integer({ min: 4096, max: 4100 }),
  }),
  fc.record({
    kind: fc.constantFrom('secret' as const, 'config' as const),
    id: fc.constantFrom('x', 'y', 'p', 'q'),
    label: fc.constantFrom('1', '2'),
  }),
  fc.record({
    kind: fc.constant('remove' as const),
    table: fc.constantFrom<TableName>('task', 'service', 'network', 'secret', 'config', 'node'),
    pick: fc.nat(),
  }),
);
export type Step = typeof stepArbitrary extends fc.Arbitrary<infer T> ? T : never;

export function put<K extends TableName>(store: Store, table: K, object: Tables[K]) {
  const present = store.get(table, object.id);
  if (present === undefined) return createAction(table, object);
  return updateAction(table, { ...object, meta: present.meta });
}

function actionOf(store: Store, step: Step) {
  switch (step.kind) {
    case 'state': {
      const task = store.get('task', step.id);
      if (task?.status === undefined) return undefined;
      const state = Math.max(TaskState.RUNNING, task.status.state) as TaskState;
      const status = { ...task.status, state, healthy: step.healthy };
      return put(store, 'task', { ...task, status });
    }
    case 'task': {
      const { put: want } = step;
      const present = store.get('task', want.id);
      // The store requires that task states only advance and that tasks stay on their node.
      const state = Math.max(want.state, present?.status?.state ?? 0) as TaskState;
      const desiredState = Math.max(want.desired, present?.desiredState ?? 0) as TaskState;
      const task = taskFixture({
        id: want.id,
        nodeId: present?.nodeId || want.nodeId,
        serviceId: want.serviceId,
        serviceName: want.serviceId,
        desiredState,
        status: { state, healthy: want.healthy, container: { hostname: want.hostname } },
        ports: [{ targetPort: want.targetPort, publishedPort: 8080 }],
        networks: want.networks.map((networkId) => ({
          networkId,
          addresses: [`10.0.0.${want.id.slice(1)}/24`],
        })),
        spec: {
          container: {
            image: 'web:1',
            secrets: want.secrets.map((secretId) => ({ secretId })),
            configs: want.configs.map((configId) => ({ configId })),
          },
        },
      });
      return put(store, 'task', task);
    }
    case 'node': {
      const description = { hostname: step.id, dataPathAddress: step.address, overlayMtu: 1450 };
      return put(
        store,
        'node',
        nodeFixture({ id: step.id, description, status: { state: step.state } }),
      );
    }
    case 'service': {
      const endpoint = {
        ports: [{ protocol: 'tcp', targetPort: 80, publishedPort: 8080, publishMode: 'ingress' }],
        virtualIps: step.vips.map((networkId) => ({ networkId, address: '10.0.0.99/24' })),
      };
      const spec = {
        name: step.id,
        task: { networks: [{ target: 'a', aliases: [step.alias] }] },
        ...(step.autoscale && { autoscale: step.autoscale }),
      };
      return put(store, 'service', serviceFixture({ id: step.id, endpoint, spec }));
    }
    case 'network': {
      const spec = { name: step.id, driver: 'overlay', ingress: step.id === 'ingress' };
      return put(store, 'network', networkFixture({ id: step.id, vni: step.vni, spec }));
    }
    case 'secret':
    case 'config': {
      const spec = { name: step.id, labels: { v: step.label }, data: Buffer.from('d') };
      if (step.kind === 'secret') return put(store, 'secret', secretFixture({ id: step.id, spec }));
      return put(store, 'config', configFixture({ id: step.id, spec }));
    }
    case 'remove': {
      const all = [...store.all(step.table)];
      const victim = all[step.pick % Math.max(1, all.length)];
      return victim === undefined ? undefined : removeAction(step.table, victim.id);
    }
  }
}

export const roundArbitrary = fc.array(stepArbitrary, { minLength: 1, maxLength: 4 });

/** Returns the actions of one transaction. */
export function actionsOf(store: Store, round: readonly Step[]): StoreAction[] {
  const byObject = new Map<string, StoreAction>();
  for (const step of round) {
    const action = actionOf(store, step);
    const value = action?.action?.value as { kind?: { value?: { id: string } }; id?: string };
    // The store allows one change per object in a transaction.
    if (action !== undefined) byObject.set(value.kind?.value?.id ?? value.id ?? '', action);
  }
  return [...byObject.values()];
}
