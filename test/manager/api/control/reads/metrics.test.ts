import test from 'ava';
import {
  autoscaleMetrics,
  managerMetrics,
} from '../../../../../manager/api/control/reads/metrics.ts';
import { ServiceAutoscaling } from '../../../../../shared/gen/shoal/v1/control.ts';
import { NodeRole, NodeState, TaskState } from '../../../../../shared/gen/shoal/v1/objects.ts';
import { metricsText } from '../../../../../shared/metrics/metrics.ts';
import { nodeFixture, serviceFixture, taskOf } from '../../../../support/objects.ts';
import { storeFixture } from '../../../../support/store.ts';

const lines = (text: string) => text.split('\n').filter((line) => line !== '' && line[0] !== '#');

test('a manager exports node, task and service metrics from its replica', async (t) => {
  const web = serviceFixture({
    id: 's1',
    spec: { name: 'web', mode: { $case: 'replicated', value: { replicas: 3 } } },
  });
  const { store, consensus } = await storeFixture({
    node: [
      nodeFixture({
        id: 'n1',
        spec: { role: NodeRole.MANAGER },
        status: { state: NodeState.READY },
      }),
      nodeFixture({ id: 'n2', status: { state: NodeState.DOWN } }),
    ],
    service: [web],
    task: [
      taskOf(web, { id: 't1', nodeId: 'n1', slot: 1, status: { state: TaskState.RUNNING } }),
      taskOf(web, { id: 't2', nodeId: 'n2', slot: 2, status: { state: TaskState.RUNNING } }),
      taskOf(web, {
        id: 't3',
        slot: 3,
        status: { state: TaskState.PENDING },
      }),
    ],
  });
  const createdAtMs = store.get('task', 't3')?.meta?.createdAtMs ?? Number.NaN;
  const now = { wallMs: createdAtMs + 30_000, monotonicMs: 5_000 };
  const status = { ...consensus.status(), isLeader: false, leaderHeardAtMs: 3_000 };
  const found = lines(metricsText(managerMetrics(store, status, now)).body);
  for (const line of [
    'swarm_manager_leader 0',
    'shoal_raft_has_leader 1',
    'shoal_raft_leader_silent_seconds 2',
    'swarm_manager_nodes{state="ready"} 1',
    'swarm_manager_nodes{state="down"} 1',
    'swarm_manager_tasks_total{state="running"} 2',
    'swarm_manager_tasks_total{state="failed"} 0',
    'swarm_manager_services_total 1',
    'shoal_task_longest_pending_seconds 30',
    'shoal_service_tasks_desired{service="web",service_id="s1",mode="replicated"} 3',
    'shoal_service_tasks_running{service="web",service_id="s1",mode="replicated"} 1',
  ]) {
    t.true(found.includes(line), line);
  }
});

test('the leader exports the metrics that services are scaled by', (t) => {
  const scaled = ServiceAutoscaling.fromPartial({
    serviceId: 's1',
    serviceName: 'web',
    last: {
      to: 4,
      metrics: [
        { name: 'cpu', ratio: 1.25 },
        { name: 'queue', error: 'connection refused' },
      ],
    },
  });
  const of = (metric: string) => `{service="web",service_id="s1",metric="${metric}"}`;
  t.deepEqual(lines(metricsText(autoscaleMetrics([scaled])).body), [
    'shoal_autoscale_tasks{service="web",service_id="s1"} 4',
    `shoal_autoscale_ratio${of('cpu')} 1.25`,
    `shoal_autoscale_source_error${of('cpu')} 0`,
    `shoal_autoscale_source_error${of('queue')} 1`,
  ]);
});
