// A cluster of stacks with 100 tasks each, whose hosts have no sessions and start every task at once.
import type { Store } from '../../../manager/store/store.ts';
import {
  createAction,
  scaleDecisionAction,
  taskStatusAction,
} from '../../../manager/store/tables.ts';
import type { Writer } from '../../../manager/store/types.ts';
import { writeInBatches } from '../../../manager/store/writer.ts';
import type { Clock } from '../../../shared/clock.ts';
import { MIB } from '../../../shared/docker/units.ts';
import { TaskSize } from '../../../shared/gen/shoal/v1/autoscale.ts';
import {
  NodeRole,
  NodeState,
  TaskState,
  TaskStatus,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import {
  HTTP_HOST_LABEL,
  HTTP_PORT_LABEL,
  PUBLIC_ADDRESS_LABEL,
  STACK_LABEL,
} from '../../../shared/labels/names.ts';
import {
  clusterFixture,
  networkFixture,
  nodeFixture,
  serviceFixture,
} from '../../support/objects.ts';
import { describeHost, seededId } from './simulated-host.ts';

export const TASKS_PER_NODE = 20;
const TASKS_PER_STACK = 100;
const MANAGERS = 3;
const ZONE = 'example.test';
/** The period is so long that the hosts need no heartbeats. */
const HEARTBEAT_NS = 24 * 3600e9;
const REPORT_DELAY_MS = 100;

/** Returns a node on which SSH and the agent listen. */
export function nodeAt(index: number) {
  const host = describeHost(index);
  const address = host.dataPathAddress;
  const sockets = [22, 2377].map((port) => ({ protocol: 'tcp', port, address: '0.0.0.0' }));
  const isManager = index < MANAGERS;
  return nodeFixture({
    id: seededId(index),
    spec: {
      role: isManager ? NodeRole.MANAGER : NodeRole.WORKER,
      labels: { [PUBLIC_ADDRESS_LABEL]: address },
    },
    description: {
      ...host,
      resources: { nanoCpus: 4e9, memoryBytes: 8192 * MIB },
      listeners: { sockets },
    },
    status: { state: NodeState.READY, address },
    ...(isManager && {
      certificateRole: NodeRole.MANAGER,
      managerStatus: { raftId: `${index + 1}`, address },
    }),
  });
}

/** Returns the actions that create the cluster and its stacks. The leader's loops create the tasks. */
export function clusterActions(nodeCount: number, hasRoutes: boolean): StoreAction[] {
  const taskCount = nodeCount * TASKS_PER_NODE;
  const dns = hasRoutes ? { provider: 'program', zones: [ZONE], ttlSeconds: 60 } : undefined;
  const spec = { name: 'default', taskHistoryLimit: 5, dispatcherHeartbeatNs: HEARTBEAT_NS, dns };
  const subnetSize = 31 - Math.ceil(Math.log2(taskCount));
  const ingress = { name: 'ingress', driver: 'overlay', ingress: true };
  const stacks = Array.from({ length: taskCount / TASKS_PER_STACK }, (_, index) =>
    stackActions(index, hasRoutes),
  );
  return [
    createAction('cluster', clusterFixture({ spec, subnetSize })),
    createAction('network', networkFixture({ id: 'ingress', spec: ingress })),
    ...Array.from({ length: nodeCount }, (_, index) => createAction('node', nodeAt(index))),
    ...stacks.flat(),
  ];
}

/** A stack has a service with a published port, and a database that is pinned to the node with its volume. */
function stackActions(index: number, hasRoute: boolean): StoreAction[] {
  const stack = `stack${index}`;
  const serviceOf = (key: string, replicas: number, labels: object, spec: object) =>
    serviceFixture({
      id: `${stack}${key}`,
      automaticRebalancing: true,
      spec: {
        name: `${stack}_${key}`,
        labels: { [STACK_LABEL]: stack, ...labels },
        mode: { $case: 'replicated', value: { replicas } },
        ...spec,
      },
    });
  const port = {
    targetPort: 80,
    publishedPort: 10_000 + index,
    protocol: 'tcp',
    publishMode: 'ingress',
  };
  const route = { [HTTP_HOST_LABEL]: `${stack}.${ZONE}`, [HTTP_PORT_LABEL]: '80' };
  const web = serviceOf('web', TASKS_PER_STACK - 1, hasRoute ? route : {}, {
    endpoint: { mode: 'vip', ports: [port] },
    update: { order: 'start-first' },
  });
  const db = serviceOf(
    'db',
    1,
    {},
    {
      task: {
        container: {
          image: 'db',
          mounts: [
            {
              type: 'volume',
              source: stack,
              target: '/data',
              volume: { labels: { [STACK_LABEL]: stack } },
            },
          ],
        },
        placement: {
          constraints: [`node.hostname==host-${(index * TASKS_PER_STACK) / TASKS_PER_NODE}`],
        },
      },
    },
  );
  const size = TaskSize.fromPartial({ typicalBytes: 200 * MIB, peakBytes: 256 * MIB });
  return [web, db].flatMap((service) => [
    createAction('service', service),
    scaleDecisionAction({
      serviceId: service.id,
      serviceName: '',
      size,
      record: undefined,
      memory: undefined,
    }),
  ]);
}

/** Reports each assigned task as running. Returns a function that counts those tasks. */
export function startTasks(store: Store, writer: Writer, clock: Clock): () => number {
  let running = 0;
  store.onCommit(({ changes }) => {
    const ids = changes.flatMap(({ table, object }) =>
      table === 'task' && object.status?.state === TaskState.ASSIGNED ? object.id : [],
    );
    if (ids.length === 0) return;
    clock.after(REPORT_DELAY_MS, async () => {
      const fields = { atMs: clock.now(), state: TaskState.RUNNING, healthy: true };
      await writeInBatches(
        writer,
        ids.map((id) => taskStatusAction(id, TaskStatus.fromPartial(fields))),
      );
      running += ids.length;
    });
  });
  return () => running;
}
