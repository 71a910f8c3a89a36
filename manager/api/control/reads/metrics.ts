import { VOLUME_HEALTHS } from '../../../../shared/docker/api/volume-overview.ts';
import type { Metric, ServiceAutoscaling } from '../../../../shared/gen/shoal/v1/control.ts';
import { NodeRole, NodeState, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { metric } from '../../../../shared/metrics/metrics.ts';
import { POOL_HOST_STATES } from '../../../../shared/model/cluster/host-pool.ts';
import { taskStateName } from '../../../../shared/model/service/task-state.ts';
import { SEVERITIES } from '../../../../shared/problems/kinds.ts';
import { type Problem, problemOf } from '../../../../shared/problems/problem.ts';
import { volumeHealth } from '../../../../shared/volumes/health.ts';
import { expiryAlertAtMs, servedCertificate } from '../../../model/routes/certificates.ts';
import type { ConsensusStatus } from '../../../raft/client/consensus.ts';
import { isPending } from '../../../store/task-index.ts';
import type { ReadView, TableName } from '../../../store/types.ts';
import { countTasks, modeName } from './list.ts';
import { listProblems } from './problems.ts';

const COUNTED_TABLES = [
  'service',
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
    ...problemMetrics(listProblems(view, status, now).map(problemOf)),
    ...serviceMetrics(view),
    ...volumeMetrics(view),
    ...backupMetrics(view),
    ...hostPoolMetrics(view),
    ...certificateMetrics(view, now.wallMs),
  ];
}

function problemMetrics(problems: readonly Problem[]): Metric[] {
  const count = (severity: string) => problems.filter((one) => one.severity === severity).length;
  return [
    metric(
      'shoal_problem',
      problems.map(({ kind, severity, subject: { type, name, id, stack } }) => {
        const labels = { kind, severity, object_type: type, object: name, object_id: id, stack };
        return [labels, 1] as const;
      }),
    ),
    metric(
      'shoal_problems',
      SEVERITIES.map((severity) => [{ severity }, count(severity)] as const),
    ),
  ];
}

function volumeMetrics(view: ReadView): Metric[] {
  const samples = [...view.all('volume')].flatMap((volume) => {
    const { id, spec } = volume;
    const now = volumeHealth(volume, view.byKey('claim', 'volume', id), (nodeId) =>
      view.get('node', nodeId),
    );
    const labels = { volume: spec?.name ?? '', volume_id: id, driver: spec?.driver ?? '' };
    return VOLUME_HEALTHS.map(
      (health) => [{ ...labels, health }, Number(health === now.health)] as const,
    );
  });
  return samples.length === 0 ? [] : [metric('shoal_volume_health', samples)];
}

/** Returns no metrics if no backup target is configured. */
function backupMetrics(view: ReadView): Metric[] {
  const cluster = view.cluster();
  const target = cluster?.spec?.backupSchedule?.target ?? '';
  if (target === '') return [];
  const {
    madeAtMs = 0,
    error = '',
    volumes,
    shrunk = [],
    verification,
  } = cluster?.backupStatus ?? {};
  return [
    metric('shoal_backup_failed', Number(error !== '')),
    ...(verification ? [metric('shoal_backup_unreadable', verification.failed)] : []),
    metric('shoal_backup_shrunk', shrunk.length),
    metric('shoal_backup_suspended', Number(cluster?.spec?.backupSchedule?.suspended)),
    metric('shoal_backup_last_made_timestamp_seconds', madeAtMs / 1000),
    ...(volumes ? [metric('shoal_backup_volumes_failed', volumes.failed)] : []),
  ];
}

function raftMetrics(status: ConsensusStatus, nowMs: number): Metric[] {
  const { members, isLeader } = status;
  const voters = members.filter(({ learner }) => !learner);
  const silentMs = isLeader ? 0 : Math.max(0, nowMs - status.leaderHeardAtMs);
  return [
    metric('swarm_manager_leader', Number(isLeader)),
    metric('shoal_raft_has_leader', Number(status.leaderRaftId !== undefined)),
    metric('shoal_raft_term', status.term),
    metric('shoal_raft_commit_index', status.commitIndex),
    metric('shoal_raft_applied_index', status.appliedIndex),
    metric('shoal_raft_members', voters.length),
    ...(isLeader
      ? [metric('shoal_raft_members_reachable', voters.filter(({ active }) => active).length)]
      : []),
    metric('shoal_raft_leader_silent_seconds', silentMs / 1000),
  ];
}

function clusterMetrics(view: ReadView, nowMs: number): Metric[] {
  const nodes = [...view.all('node')];
  const inState = (state: NodeState) =>
    nodes.filter(({ status }) => (status?.state ?? NodeState.UNKNOWN) === state).length;
  return [
    metric(
      'swarm_manager_nodes',
      NODE_STATES.map(([name, state]) => [{ state: name }, inState(state)] as const),
    ),
    metric(
      'shoal_node_ready',
      nodes.map((node) => {
        const role = node.spec?.role === NodeRole.MANAGER ? 'manager' : 'worker';
        const labels = { node_id: node.id, hostname: node.description?.hostname ?? '', role };
        return [labels, Number(node.status?.state === NodeState.READY)] as const;
      }),
    ),
    metric(
      'shoal_node_disk_pressure',
      nodes.map(({ id, description }) => {
        const labels = { node_id: id, hostname: description?.hostname ?? '' };
        return [labels, Number(Boolean(description?.diskPressure))] as const;
      }),
    ),
    metric(
      'swarm_manager_tasks_total',
      TASK_STATES.map(
        (state) => [{ state: taskStateName(state) }, view.countTasksInState(state)] as const,
      ),
    ),
    metric('shoal_task_longest_pending_seconds', longestPendingMs(view, nowMs) / 1000),
    ...COUNTED_TABLES.map((table) => metric(`swarm_manager_${table}s_total`, view.count(table))),
  ];
}

function longestPendingMs(view: ReadView, nowMs: number): number {
  let sinceMs = nowMs;
  for (const { pending, tasks } of view.taskGroups()) {
    if (pending === 0) continue;
    for (const task of tasks.values()) {
      if (isPending(task)) sinceMs = Math.min(sinceMs, task.meta?.createdAtMs ?? nowMs);
    }
  }
  return nowMs - sinceMs;
}

function serviceMetrics(view: ReadView): Metric[] {
  const services = [...view.all('service')].map((service) => ({
    labels: { service: service.spec?.name ?? '', service_id: service.id },
    mode: modeName(service),
    counts: countTasks(view, service),
  }));
  return [
    metric(
      'shoal_service_tasks_desired',
      services.map(
        ({ labels, mode, counts }) => [{ ...labels, mode }, counts.desiredTasks] as const,
      ),
    ),
    metric(
      'shoal_service_tasks_running',
      services.map(
        ({ labels, mode, counts }) => [{ ...labels, mode }, counts.runningTasks] as const,
      ),
    ),
  ];
}

function certificateMetrics(view: ReadView, nowMs: number): Metric[] {
  const hosts = [...view.sorted('certificate')].flatMap((record) => {
    const served = servedCertificate(record);
    return served === undefined || record.unusedSinceMs > 0
      ? []
      : [{ ...served, record, host: record.id }];
  });
  if (hosts.length === 0) return [];
  return [
    metric(
      'shoal_route_certificate_expiry_timestamp_seconds',
      hosts.map(({ host, source, notAfterMs }) => [{ host, source }, notAfterMs / 1000] as const),
    ),
    metric(
      'shoal_route_certificate_expiring',
      hosts.map((one) => [{ host: one.host }, Number(nowMs >= expiryAlertAtMs(one))] as const),
    ),
    metric(
      'shoal_route_certificate_failures',
      hosts.map(
        ({ host, record: { failure, order } }) =>
          [{ host }, (failure?.count ?? 0) + (order?.retries ?? 0)] as const,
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
    metric(
      'shoal_pool_hosts',
      POOL_HOST_STATES.map((state) => [{ state }, inState(state)] as const),
    ),
    metric('shoal_pool_hosts_max', cluster?.spec?.hostPool?.max ?? 0),
    metric('shoal_pool_hosts_failing', pool.hosts.filter(({ failures }) => failures > 0).length),
    metric('shoal_pool_hosts_given_up_total', pool.givenUp),
  ];
}

/** Returns metrics for the latest readings and decisions of the leader's autoscaler. */
export function autoscaleMetrics(scaled: readonly ServiceAutoscaling[]): Metric[] {
  const decided = scaled.flatMap(({ serviceId, serviceName, last }) =>
    last === undefined
      ? []
      : [{ labels: { service: serviceName, service_id: serviceId }, tasks: last.to, last }],
  );
  const readings = decided.flatMap(({ labels, last }) =>
    last.metrics.map((reading) => ({ labels: { ...labels, metric: reading.name }, reading })),
  );
  return [
    metric(
      'shoal_autoscale_tasks',
      decided.map(({ labels, tasks }) => [labels, tasks] as const),
    ),
    metric(
      'shoal_autoscale_ratio',
      readings.flatMap(({ labels, reading }) =>
        reading.ratio === undefined ? [] : [[labels, reading.ratio] as const],
      ),
    ),
    metric(
      'shoal_autoscale_source_error',
      readings.map(({ labels, reading }) => [labels, Number(reading.error !== '')] as const),
    ),
  ];
}
