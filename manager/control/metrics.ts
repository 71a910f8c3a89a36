import type { Metric, ServiceAutoscaling } from '../../shared/gen/shoal/v1/control.ts';
import { NodeRole, NodeState, type Task, TaskState } from '../../shared/gen/shoal/v1/objects.ts';
import { counter, gauge } from '../../shared/metrics.ts';
import { POOL_HOST_STATES } from '../../shared/model/cluster/host-pool.ts';
import { isWanted, taskStateName } from '../../shared/model/service/task-state.ts';
import type { ConsensusStatus } from '../raft/client/consensus.ts';
import type { ReadView, TableName } from '../store/types.ts';
import { countTasks, modeWord } from './list.ts';

const TABLES = [
  'node',
  'service',
  'task',
  'network',
  'secret',
  'config',
] as const satisfies readonly TableName[];

const NODE_STATES = [
  ['unknown', NodeState.UNKNOWN],
  ['down', NodeState.DOWN],
  ['ready', NodeState.READY],
  ['disconnected', NodeState.DISCONNECTED],
] as const;

/** All task states except `remove`, which occurs only as a desired state. */
const TASK_STATES = Object.values(TaskState).filter((state) => state !== TaskState.REMOVE);

/**
 * Returns this manager's Raft metrics and the cluster metrics from its local replica. Works without a leader. Metrics
 * that Docker also exports use Docker's names (`swarm_...`), so that existing dashboards keep working.
 */
export function managerMetrics(
  view: ReadView,
  status: ConsensusStatus,
  now: Readonly<{ wallMs: number; monotonicMs: number }>,
): Metric[] {
  return [
    ...raftMetrics(status, now.monotonicMs),
    ...clusterMetrics(view, now.wallMs),
    ...serviceMetrics(view),
    ...backupMetrics(view),
    ...hostPoolMetrics(view),
  ];
}

/** Returns no metrics if no backup target is configured. */
function backupMetrics(view: ReadView): Metric[] {
  const cluster = view.cluster();
  const target = cluster?.spec?.backupSchedule?.target ?? '';
  if (target === '') return [];
  const { madeAtMs = 0, error = '' } = cluster?.backupStatus ?? {};
  return [
    gauge('shoal_backup_failed', 'Whether the last backup failed: 1 or 0.', Number(error !== '')),
    gauge(
      'shoal_backup_last_made_timestamp_seconds',
      'Time of the last successful scheduled backup, or 0 if there is none.',
      madeAtMs / 1000,
    ),
  ];
}

function raftMetrics(status: ConsensusStatus, nowMs: number): Metric[] {
  const { members, isLeader } = status;
  const voters = members.filter(({ learner }) => !learner);
  const silentMs = isLeader ? 0 : Math.max(0, nowMs - status.leaderHeardAtMs);
  return [
    gauge(
      'swarm_manager_leader',
      'Whether this manager is the Raft leader: 1 or 0.',
      Number(isLeader),
    ),
    gauge(
      'shoal_raft_has_leader',
      'Whether this manager has a Raft leader: 1 or 0. The cluster state cannot change without one.',
      Number(status.leaderRaftId !== undefined),
    ),
    gauge('shoal_raft_term', 'Current Raft term. Each election starts a new term.', status.term),
    gauge(
      'shoal_raft_commit_index',
      'Index of the last Raft entry known to be committed.',
      status.commitIndex,
    ),
    gauge(
      'shoal_raft_applied_index',
      "Index of the last Raft entry applied to this manager's store.",
      status.appliedIndex,
    ),
    gauge('shoal_raft_members', 'Number of voting managers.', voters.length),
    ...(isLeader
      ? [
          gauge(
            'shoal_raft_members_reachable',
            'Number of voting managers that the leader can reach. Reported only by the leader.',
            voters.filter(({ active }) => active).length,
          ),
        ]
      : []),
    gauge(
      'shoal_raft_leader_silent_seconds',
      "Time since this manager's last contact with the leader.",
      silentMs / 1000,
    ),
  ];
}

function clusterMetrics(view: ReadView, nowMs: number): Metric[] {
  const nodes = [...view.all('node')];
  const tasks = new Map<TaskState, number>(TASK_STATES.map((state) => [state, 0]));
  let waitingSinceMs = nowMs;
  for (const task of view.all('task')) {
    const state = task.status?.state ?? TaskState.NEW;
    tasks.set(state, (tasks.get(state) ?? 0) + 1);
    if (isPending(task)) waitingSinceMs = Math.min(waitingSinceMs, task.meta?.createdAtMs ?? nowMs);
  }
  const inState = (state: NodeState) =>
    nodes.filter(({ status }) => (status?.state ?? NodeState.UNKNOWN) === state).length;
  return [
    gauge(
      'swarm_manager_nodes',
      'Number of nodes by state.',
      NODE_STATES.map(([word, state]) => [{ state: word }, inState(state)] as const),
    ),
    gauge(
      'shoal_node_ready',
      'Whether a node is ready: 1 or 0.',
      nodes.map((node) => {
        const role = node.spec?.role === NodeRole.MANAGER ? 'manager' : 'worker';
        const labels = { node_id: node.id, hostname: node.description?.hostname ?? '', role };
        return [labels, Number(node.status?.state === NodeState.READY)] as const;
      }),
    ),
    gauge(
      'shoal_node_disk_pressure',
      'Whether a node receives no new tasks because of disk pressure: 1 or 0.',
      nodes.map(({ id, description }) => {
        const labels = { node_id: id, hostname: description?.hostname ?? '' };
        return [labels, Number(Boolean(description?.diskPressure))] as const;
      }),
    ),
    gauge(
      'swarm_manager_tasks_total',
      'Number of tasks by state.',
      [...tasks].map(([state, count]) => [{ state: taskStateName(state) }, count] as const),
    ),
    gauge(
      'shoal_task_longest_pending_seconds',
      'Time that the oldest pending task has been waiting for a node.',
      (nowMs - waitingSinceMs) / 1000,
    ),
    ...TABLES.filter((table) => table !== 'node' && table !== 'task').map((table) =>
      gauge(`swarm_manager_${table}s_total`, `Number of ${table}s.`, view.count(table)),
    ),
  ];
}

function isPending(task: Task): boolean {
  return isWanted(task.desiredState) && (task.status?.state ?? TaskState.NEW) <= TaskState.PENDING;
}

function serviceMetrics(view: ReadView): Metric[] {
  const services = [...view.all('service')].map((service) => ({
    labels: { service: service.spec?.name ?? '', service_id: service.id },
    mode: modeWord(service),
    counts: countTasks(view, service),
  }));
  return [
    gauge(
      'shoal_service_tasks_desired',
      'Desired number of tasks of a service.',
      services.map(
        ({ labels, mode, counts }) => [{ ...labels, mode }, counts.desiredTasks] as const,
      ),
    ),
    gauge(
      'shoal_service_tasks_running',
      'Number of running tasks of a service on nodes that are up.',
      services.map(
        ({ labels, mode, counts }) => [{ ...labels, mode }, counts.runningTasks] as const,
      ),
    ),
  ];
}

/** Returns no metrics until node autoscaling has been used. */
function hostPoolMetrics(view: ReadView): Metric[] {
  const cluster = view.cluster();
  const pool = cluster?.hostPool;
  if (pool === undefined) return [];
  const inState = (state: string) => pool.hosts.filter((host) => host.state === state).length;
  return [
    gauge(
      'shoal_pool_hosts',
      'Number of hosts in the host pool by state.',
      POOL_HOST_STATES.map((state) => [{ state }, inState(state)] as const),
    ),
    gauge(
      'shoal_pool_hosts_max',
      'Maximum number of hosts in the host pool.',
      cluster?.spec?.hostPool?.max ?? 0,
    ),
    gauge(
      'shoal_pool_hosts_failing',
      'Number of hosts for which the last host-program call failed.',
      pool.hosts.filter(({ failures }) => failures > 0).length,
    ),
    counter(
      'shoal_pool_hosts_given_up_total',
      'Total number of provisioned hosts that never joined the cluster.',
      pool.givenUp,
    ),
  ];
}

/** Returns metrics for the latest readings and decisions of the leader's autoscaler. */
export function autoscaleMetrics(scaled: readonly ServiceAutoscaling[]): Metric[] {
  const asked = scaled.flatMap(({ serviceId, serviceName, last }) =>
    last === undefined
      ? []
      : [{ labels: { service: serviceName, service_id: serviceId }, tasks: last.to, last }],
  );
  const readings = asked.flatMap(({ labels, last }) =>
    last.metrics.map((reading) => ({ labels: { ...labels, metric: reading.name }, reading })),
  );
  return [
    gauge(
      'shoal_autoscale_tasks',
      'Number of replicas that the autoscaler has chosen for a service.',
      asked.map(({ labels, tasks }) => [labels, tasks] as const),
    ),
    gauge(
      'shoal_autoscale_ratio',
      "Ratio of a service's metric to its target. A value above 1 calls for more replicas. Absent while the metric cannot be read.",
      readings.flatMap(({ labels, reading }) =>
        reading.ratio === undefined ? [] : [[labels, reading.ratio] as const],
      ),
    ),
    gauge(
      'shoal_autoscale_source_error',
      'Whether a metric could not be read: 1 or 0.',
      readings.map(({ labels, reading }) => [labels, Number(reading.error !== '')] as const),
    ),
  ];
}
