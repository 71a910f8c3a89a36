// The dashboard does not import this file, because it cannot import generated code.

import type { Mount, PortConfig, ServiceSpec } from '../../gen/shoal/v1/objects.ts';
import { IMAGE_VOLUME_LABEL } from '../../labels/names.ts';
import { hostAddressesOf } from '../../model/network/port-address.ts';
import { replicasOf } from '../../model/service/replicas.ts';
import { hasAutoscaleLabels } from '../compose/one-task.ts';
import { absolutePath } from '../compose/paths.ts';
import {
  type MountView,
  type NoFields,
  type PortView,
  type ServiceView,
  type SettingTable,
  settingsOf,
} from './service-view.ts';

const SETTINGS = {
  name: 'name',
  labels: 'labels',
  mode: 'mode',
  autoscale: 'x-autoscale',
  update: 'update_config',
  rollback: 'rollback_config',
  endpoint: { mode: 'endpoint_mode', ports: 'ports' },
  preStart: 'pre_start',
  task: {
    runtime: 'runtime',
    resources: 'resources',
    largeIntegers: 'resources',
    restart: 'restart',
    placement: {
      constraints: 'placement',
      spreadOver: 'placement',
      maxReplicasPerNode: 'placement',
      platforms: 'image',
    },
    networks: 'networks',
    logDriver: 'logging',
    forceUpdate: 'forced update',
    container: {
      image: 'image',
      registryAuth: 'registry credentials',
      labels: 'container labels',
      command: 'entrypoint',
      args: 'command',
      hostname: 'hostname',
      env: 'environment',
      dir: 'working_dir',
      user: 'user',
      groups: 'group_add',
      oomScoreAdj: 'oom_score_adj',
      stopSignal: 'stop_signal',
      stopGracePeriodNs: 'stop_grace_period',
      tty: 'tty',
      openStdin: 'stdin_open',
      readOnly: 'read_only',
      init: 'init',
      isolation: 'isolation',
      hosts: 'extra_hosts',
      dns: 'dns',
      sysctls: 'sysctls',
      capabilityAdd: 'cap_add',
      capabilityDrop: 'cap_drop',
      ulimits: 'ulimits',
      healthcheck: 'healthcheck',
      privileges: 'security_opt',
      mounts: 'volumes',
      secrets: 'secrets',
      configs: 'configs',
    },
  },
} as const satisfies SettingTable<ServiceSpec>;

/** Returns the plan's view of a stored spec. Compare it only with other results of this function. */
export function viewOfStored(spec: ServiceSpec): ServiceView {
  const container = spec.task?.container;
  return {
    name: spec.name,
    labels: spec.labels,
    ...modeOf(spec),
    isAutoscaled: spec.autoscale !== undefined || hasAutoscaleLabels(spec.labels),
    image: container?.image ?? '',
    args: container?.args ?? [],
    env: container?.env ?? [],
    hostname: container?.hostname ?? '',
    hasReadOnlyRoot: container?.readOnly ?? false,
    mounts: (container?.mounts ?? []).map(mountOf),
    ports: (spec.endpoint?.ports ?? []).map(portOf),
    secrets: (container?.secrets ?? []).map(({ secretName: name, file }) => ({
      name,
      target: file?.name ?? '',
      options: file,
    })),
    configs: (container?.configs ?? []).map(({ configName: name, file }) => ({
      name,
      target: file?.name ?? '',
      options: file,
    })),
    constraints: spec.task?.placement?.constraints ?? [],
    maxReplicasPerNode: spec.task?.placement?.maxReplicasPerNode ?? 0,
    hasHostPort: (spec.endpoint?.ports ?? []).some(
      (port) => port.publishMode === 'host' && port.publishedPort,
    ),
    reservations: {
      nanoCpus: spec.task?.resources?.reservations?.nanoCpus ?? 0,
      memoryBytes: spec.task?.resources?.reservations?.memoryBytes ?? 0,
    },
    settings: settingsOf(spec, SETTINGS),
  };
}

function modeOf({ mode }: ServiceSpec): Pick<ServiceView, 'mode' | 'replicas'> {
  switch (mode?.$case) {
    case 'global':
      return { mode: 'global', replicas: undefined };
    case 'globalJob':
      return { mode: 'global-job', replicas: undefined };
    case 'replicatedJob': {
      const { maxConcurrent = 1, totalCompletions = maxConcurrent } = mode.value;
      return { mode: 'replicated-job', replicas: totalCompletions };
    }
    case 'replicated':
    case undefined:
      return { mode: 'replicated', replicas: replicasOf({ mode }) };
  }
}

function mountOf(mount: Mount): MountView {
  const { type, source, target, readOnly, volume, consistency, bind, tmpfs, ...rest } = mount;
  const { subpath, driver, driverOptions, labels = {}, noCopy, ...restOfVolume } = volume ?? {};
  [rest, restOfVolume] satisfies NoFields[];
  return {
    type: type || 'bind',
    source,
    target: absolutePath('/', target),
    subpath: subpath ?? '',
    isReadOnly: readOnly,
    isOfImage: IMAGE_VOLUME_LABEL in labels,
    driver: driver === 'local' ? '' : (driver ?? ''),
    driverOptions: driverOptions ?? {},
    options: { target, consistency, bind, tmpfs, labels, noCopy },
  };
}

function portOf(port: PortConfig): PortView {
  const { name, protocol, targetPort, publishedPort, publishMode: _, ...rest } = port;
  rest satisfies NoFields;
  return {
    published: publishedPort,
    target: targetPort,
    protocol: protocol || 'tcp',
    addresses: hostAddressesOf({ name }),
  };
}
