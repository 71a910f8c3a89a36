import type { Metric } from '../../../shared/gen/shoal/v1/control.ts';
import {
  COMPOSE_PROJECT_LABEL,
  COMPOSE_SERVICE_LABEL,
  SERVICE_NAME_LABEL,
  STACK_LABEL,
  TASK_NAME_LABEL,
} from '../../../shared/labels/names.ts';
import { counter, gauge } from '../../../shared/metrics.ts';
import type { Container, ContainerStats } from '../../containers/runtime/types.ts';
import type { HostFacts, LocalNodeStatus } from './types.ts';

export type MeasuredContainer = Readonly<{
  container: Container;
  /** Undefined if the container is not running. */
  stats: ContainerStats | undefined;
}>;

/** Labels that dashboards group containers by. Other labels are omitted to keep the response small. */
const SHOWN_LABELS = [
  SERVICE_NAME_LABEL,
  TASK_NAME_LABEL,
  STACK_LABEL,
  COMPOSE_PROJECT_LABEL,
  COMPOSE_SERVICE_LABEL,
];

const CONTAINER_STATES = ['running', 'paused', 'stopped'] as const;
const NS = 1e9;

/**
 * Returns the metrics of this host and its containers. The metric names match Docker's (`engine_daemon_...`,
 * `swarm_node_...`) and cAdvisor's (`container_...`), so that existing dashboards keep working.
 */
export function hostMetrics(
  host: HostFacts,
  localStatus: LocalNodeStatus,
  containers: readonly MeasuredContainer[],
): Metric[] {
  return [...engineMetrics(host, localStatus, containers), ...containerMetrics(containers)];
}

function engineMetrics(
  host: HostFacts,
  localStatus: LocalNodeStatus,
  containers: readonly MeasuredContainer[],
): Metric[] {
  const info = {
    version: host.shoalVersion,
    architecture: host.architecture,
    kernel: host.kernelVersion,
    os: host.operatingSystem,
  };
  const stateOf = ({ container: { state } }: MeasuredContainer) =>
    state.status === 'running' || state.status === 'paused' ? state.status : 'stopped';
  const states = CONTAINER_STATES.map((state) => {
    const count = containers.filter((each) => stateOf(each) === state).length;
    return [{ state }, count] as const;
  });
  const isInCluster = localStatus.localState === 'active';
  const node = { swarm_id: localStatus.clusterId, node_id: localStatus.nodeId };
  return [
    gauge(
      'engine_daemon_engine_info',
      'Version information about this host. The value is always 1.',
      [[info, 1]],
    ),
    gauge('engine_daemon_engine_cpus_cpus', 'Number of CPUs on this host.', host.cpus),
    gauge(
      'engine_daemon_engine_memory_bytes',
      'Total memory of this host in bytes.',
      host.memoryBytes,
    ),
    gauge('engine_daemon_container_states_containers', 'Number of containers by state.', states),
    gauge(
      'swarm_node_info',
      'Identity of this host as a cluster node. The value is always 1.',
      isInCluster ? [[node, 1]] : [],
    ),
    gauge(
      'swarm_node_manager',
      'Whether this host is a manager (1) or not (0).',
      Number(isInCluster && localStatus.isManager),
    ),
  ];
}

function containerMetrics(containers: readonly MeasuredContainer[]): Metric[] {
  const running = containers.flatMap(({ container, stats }) =>
    stats === undefined ? [] : [{ labels: labelsOf(container), container, stats }],
  );
  const each = (value: (stats: ContainerStats) => number) =>
    running.map(({ labels, stats }) => [labels, value(stats)] as const);
  const eachInterface = (name: keyof ContainerStats['networks'][string]) =>
    running.flatMap(({ labels, stats }) =>
      Object.entries(stats.networks).map(
        ([interfaceName, counted]) =>
          [{ ...labels, interface: interfaceName }, counted[name]] as const,
      ),
    );
  return [
    counter(
      'container_cpu_usage_seconds_total',
      'Total CPU time consumed by the container in seconds.',
      running.map(({ labels, stats }) => [{ ...labels, cpu: 'total' }, stats.cpuTotalNs / NS]),
    ),
    counter(
      'container_cpu_cfs_throttled_seconds_total',
      'Total time that the container was throttled by its CPU limit in seconds.',
      each(({ throttledNs }) => throttledNs / NS),
    ),
    gauge(
      'container_memory_usage_bytes',
      'Memory usage of the container in bytes, including the page cache.',
      each(({ memoryUsageBytes }) => memoryUsageBytes),
    ),
    gauge(
      'container_memory_working_set_bytes',
      'Working set of the container in bytes: memory that the kernel cannot easily reclaim.',
      each((stats) => Math.max(0, stats.memoryUsageBytes - stats.memoryInactiveFileBytes)),
    ),
    gauge(
      'container_spec_memory_limit_bytes',
      "Memory limit of the container in bytes, or the host's memory if it has no limit.",
      each(({ memoryLimitBytes }) => memoryLimitBytes),
    ),
    gauge(
      'container_processes',
      'Number of processes and threads in the container.',
      each(({ pids }) => pids),
    ),
    counter(
      'container_fs_reads_bytes_total',
      'Total bytes read from block devices by the container.',
      each(({ blockReadBytes }) => blockReadBytes),
    ),
    counter(
      'container_fs_writes_bytes_total',
      'Total bytes written to block devices by the container.',
      each(({ blockWriteBytes }) => blockWriteBytes),
    ),
    counter(
      'container_network_receive_bytes_total',
      'Total network bytes received by the container.',
      eachInterface('rxBytes'),
    ),
    counter(
      'container_network_transmit_bytes_total',
      'Total network bytes sent by the container.',
      eachInterface('txBytes'),
    ),
    gauge(
      'container_start_time_seconds',
      'Start time of the container in seconds since the Unix epoch.',
      running.map(({ labels, container }) => [labels, container.state.startedAtMs / 1000]),
    ),
  ];
}

function labelsOf({ config }: Container): Record<string, string> {
  const shown = SHOWN_LABELS.flatMap((name) => {
    const value = config.labels[name];
    return value === undefined
      ? []
      : [[`container_label_${name.replace(/[^a-zA-Z0-9]/g, '_')}`, value] as const];
  });
  return {
    id: `/docker/${config.id}`,
    name: config.name,
    image: config.image,
    ...Object.fromEntries(shown),
  };
}
