import type { Metric } from '../../../shared/gen/shoal/v1/control.ts';
import {
  COMPOSE_PROJECT_LABEL,
  COMPOSE_SERVICE_LABEL,
  SERVICE_NAME_LABEL,
  STACK_LABEL,
  TASK_NAME_LABEL,
} from '../../../shared/labels/names.ts';
import { metric } from '../../../shared/metrics/metrics.ts';
import type { Container, ContainerStats } from '../../containers/runtime/types.ts';
import type { HostFacts, LocalNodeStatus } from './types.ts';

export type MeasuredContainer = Readonly<{
  container: Container;
  /** Undefined if the container is not running. */
  stats: ContainerStats | undefined;
}>;

/** Labels that dashboards group containers by. Other labels are omitted to keep the response small. */
export const SHOWN_LABELS = [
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
    metric('engine_daemon_engine_info', [[info, 1]]),
    metric('engine_daemon_engine_cpus_cpus', host.cpus),
    metric('engine_daemon_engine_memory_bytes', host.memoryBytes),
    metric('engine_daemon_container_states_containers', states),
    metric('swarm_node_info', isInCluster ? [[node, 1]] : []),
    metric('swarm_node_manager', Number(isInCluster && localStatus.isManager)),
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
    metric(
      'container_cpu_usage_seconds_total',
      running.map(({ labels, stats }) => [{ ...labels, cpu: 'total' }, stats.cpuTotalNs / NS]),
    ),
    metric(
      'container_cpu_cfs_throttled_seconds_total',
      each(({ throttledNs }) => throttledNs / NS),
    ),
    metric(
      'container_memory_usage_bytes',
      each(({ memoryUsageBytes }) => memoryUsageBytes),
    ),
    metric(
      'container_memory_working_set_bytes',
      each((stats) => Math.max(0, stats.memoryUsageBytes - stats.memoryInactiveFileBytes)),
    ),
    metric(
      'container_spec_memory_limit_bytes',
      each(({ memoryLimitBytes }) => memoryLimitBytes),
    ),
    metric(
      'container_processes',
      each(({ pids }) => pids),
    ),
    metric(
      'container_fs_reads_bytes_total',
      each(({ blockReadBytes }) => blockReadBytes),
    ),
    metric(
      'container_fs_writes_bytes_total',
      each(({ blockWriteBytes }) => blockWriteBytes),
    ),
    metric('container_network_receive_bytes_total', eachInterface('rxBytes')),
    metric('container_network_transmit_bytes_total', eachInterface('txBytes')),
    metric(
      'container_start_time_seconds',
      running.map(({ labels, container }) => [labels, container.state.startedAtMs / 1000]),
    ),
  ];
}

/** Returns the name of the metric label that holds a container label. */
export function metricLabelOf(containerLabel: string): string {
  return `container_label_${containerLabel.replace(/[^a-zA-Z0-9]/g, '_')}`;
}

function labelsOf({ config }: Container) {
  const shown = SHOWN_LABELS.flatMap((name) => {
    const value = config.labels[name];
    return value === undefined ? [] : [[metricLabelOf(name), value] as const];
  });
  return {
    id: `/docker/${config.id}`,
    name: config.name,
    image: config.image,
    ...Object.fromEntries(shown),
  };
}
