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
import type { HostFacts, NodeStanding } from './types.ts';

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
  standing: NodeStanding,
  containers: readonly MeasuredContainer[],
): Metric[] {
  return [...engineMetrics(host, standing, containers), ...containerMetrics(containers)];
}

function engineMetrics(
  host: HostFacts,
  standing: NodeStanding,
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
  const isInCluster = standing.localState === 'active';
  const node = { swarm_id: standing.clusterId, node_id: standing.nodeId };
  return [
    gauge('engine_daemon_engine_info', 'What this host runs.', [[info, 1]]),
    gauge('engine_daemon_engine_cpus_cpus', 'Processors of this host.', host.cpus),
    gauge('engine_daemon_engine_memory_bytes', 'Memory of this host.', host.memoryBytes),
    gauge('engine_daemon_container_states_containers', 'Containers by state.', states),
    gauge(
      'swarm_node_info',
      'The node of a cluster that this host is.',
      isInCluster ? [[node, 1]] : [],
    ),
    gauge(
      'swarm_node_manager',
      'Whether this host is a manager: 1 or 0.',
      Number(isInCluster && standing.isManager),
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
      'CPU time of a container.',
      running.map(({ labels, stats }) => [{ ...labels, cpu: 'total' }, stats.cpuTotalNs / NS]),
    ),
    counter(
      'container_cpu_cfs_throttled_seconds_total',
      'Time that a container was held back by its CPU limit.',
      each(({ throttledNs }) => throttledNs / NS),
    ),
    gauge(
      'container_memory_usage_bytes',
      'Memory of a container with the files that the kernel keeps for it.',
      each(({ memoryUsageBytes }) => memoryUsageBytes),
    ),
    gauge(
      'container_memory_working_set_bytes',
      'Memory of a container that the kernel cannot easily take back.',
      each((stats) => Math.max(0, stats.memoryUsageBytes - stats.memoryInactiveFileBytes)),
    ),
    gauge(
      'container_spec_memory_limit_bytes',
      'What a container may use: its limit, or the memory of the host.',
      each(({ memoryLimitBytes }) => memoryLimitBytes),
    ),
    gauge(
      'container_processes',
      'Processes and threads of a container.',
      each(({ pids }) => pids),
    ),
    counter(
      'container_fs_reads_bytes_total',
      'Bytes that a container has read from disks.',
      each(({ blockReadBytes }) => blockReadBytes),
    ),
    counter(
      'container_fs_writes_bytes_total',
      'Bytes that a container has written to disks.',
      each(({ blockWriteBytes }) => blockWriteBytes),
    ),
    counter(
      'container_network_receive_bytes_total',
      'Bytes that a container has received.',
      eachInterface('rxBytes'),
    ),
    counter(
      'container_network_transmit_bytes_total',
      'Bytes that a container has sent.',
      eachInterface('txBytes'),
    ),
    gauge(
      'container_start_time_seconds',
      'When a container was started, in seconds since 1970.',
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
