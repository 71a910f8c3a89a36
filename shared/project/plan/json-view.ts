import type {
  FileReferenceJson,
  MountJson,
  PortJson,
  ServiceSpecJson,
} from '../../docker/api/service-spec.ts';
import { IMAGE_VOLUME_LABEL } from '../../labels/names.ts';
import { hostAddressesOf } from '../../model/network/port-address.ts';
import { hasAutoscaleLabels } from '../compose/one-task.ts';
import { absolutePath } from '../compose/paths.ts';
import { withoutDefaults } from '../compose/without-defaults.ts';
import {
  type FileView,
  type MountView,
  type NoFields,
  type PortView,
  type ServiceMode,
  type ServiceView,
  type SettingTable,
  settingsOf,
} from './service-view.ts';

type Spec = ServiceSpecJson & Readonly<{ Autoscale?: object }>;

const SETTINGS = {
  Name: 'name',
  Labels: 'labels',
  Mode: 'mode',
  Autoscale: 'x-autoscale',
  UpdateConfig: 'update_config',
  RollbackConfig: 'rollback_config',
  Networks: 'networks',
  EndpointSpec: { Mode: 'endpoint_mode', Ports: 'ports' },
  PreStart: 'pre_start',
  TaskTemplate: {
    Runtime: 'runtime',
    Resources: 'resources',
    RestartPolicy: 'restart',
    Placement: {
      Constraints: 'placement',
      Preferences: 'placement',
      MaxReplicas: 'placement',
      Platforms: 'image',
    },
    Networks: 'networks',
    LogDriver: 'logging',
    ForceUpdate: 'forced update',
    ContainerSpec: {
      Image: 'image',
      Labels: 'container labels',
      Command: 'entrypoint',
      Args: 'command',
      Hostname: 'hostname',
      Env: 'environment',
      Dir: 'working_dir',
      User: 'user',
      Groups: 'group_add',
      OomScoreAdj: 'oom_score_adj',
      StopSignal: 'stop_signal',
      StopGracePeriod: 'stop_grace_period',
      TTY: 'tty',
      OpenStdin: 'stdin_open',
      ReadOnly: 'read_only',
      Init: 'init',
      Hosts: 'extra_hosts',
      DNSConfig: 'dns',
      Sysctls: 'sysctls',
      CapabilityAdd: 'cap_add',
      CapabilityDrop: 'cap_drop',
      Ulimits: 'ulimits',
      Healthcheck: 'healthcheck',
      Privileges: 'security_opt',
      Mounts: 'volumes',
      Secrets: 'secrets',
      Configs: 'configs',
    },
  },
} as const satisfies SettingTable<Spec>;

/**
 * Returns the plan's view of a spec of the Engine API. `networks` has the names of the networks by id, because a running
 * service refers to them by id and a file by name.
 */
export function viewOfJson(given: Spec, networks?: ReadonlyMap<string, string>): ServiceView {
  const spec = withoutDefaults(given);
  const { Name, Labels = {}, Mode, TaskTemplate: task, EndpointSpec } = spec;
  const container = task.ContainerSpec ?? {};
  const mounts = (container.Mounts ?? []).map(mountOf);
  const secrets = (container.Secrets ?? []).map(fileOf);
  const configs = (container.Configs ?? []).map(fileOf);
  const Networks = task.Networks?.map((one) => ({
    ...one,
    Target: networks?.get(one.Target) ?? one.Target,
  }));
  const ContainerSpec = { ...container, Mounts: mounts, Secrets: secrets, Configs: configs };
  return {
    name: Name,
    labels: Labels ?? {},
    ...modeOf(Mode),
    isAutoscaled: Boolean(given.Autoscale) || hasAutoscaleLabels(Labels ?? {}),
    image: container.Image ?? '',
    args: container.Args ?? [],
    env: container.Env ?? [],
    hostname: container.Hostname ?? '',
    hasReadOnlyRoot: container.ReadOnly ?? false,
    mounts,
    ports: (EndpointSpec?.Ports ?? []).map(portOf),
    secrets,
    configs,
    constraints: task.Placement?.Constraints ?? [],
    maxReplicasPerNode: task.Placement?.MaxReplicas ?? 0,
    hasHostPort: (EndpointSpec?.Ports ?? []).some(
      (port) => port.PublishMode === 'host' && port.PublishedPort,
    ),
    reservations: {
      nanoCpus: task.Resources?.Reservations?.NanoCPUs ?? 0,
      memoryBytes: task.Resources?.Reservations?.MemoryBytes ?? 0,
    },
    settings: settingsOf({ ...spec, TaskTemplate: { ...task, Networks, ContainerSpec } }, SETTINGS),
  };
}

function modeOf({
  Replicated,
  Global,
  ReplicatedJob,
  GlobalJob,
  ...rest
}: Spec['Mode'] = {}): Readonly<{ mode: ServiceMode; replicas: number | undefined }> {
  rest satisfies NoFields;
  if (Global || GlobalJob) return { mode: Global ? 'global' : 'global-job', replicas: undefined };
  if (!ReplicatedJob) return { mode: 'replicated', replicas: Replicated?.Replicas ?? 1 };
  const { MaxConcurrent = 1, TotalCompletions = MaxConcurrent } = ReplicatedJob;
  return { mode: 'replicated-job', replicas: TotalCompletions };
}

function mountOf(mount: MountJson): MountView {
  const { Type, Source, Target, ReadOnly, VolumeOptions, ClusterOptions: _, ...others } = mount;
  const { Consistency, BindOptions, TmpfsOptions, ...rest } = others;
  const { Subpath, DriverConfig, Labels = {}, NoCopy, ...restOfVolume } = VolumeOptions ?? {};
  [rest, restOfVolume] satisfies NoFields[];
  return {
    type: Type || 'bind',
    source: Source ?? '',
    target: absolutePath('/', Target ?? ''),
    subpath: Subpath ?? '',
    isReadOnly: ReadOnly ?? false,
    isOfImage: IMAGE_VOLUME_LABEL in Labels,
    driver: DriverConfig?.Name === 'local' ? '' : (DriverConfig?.Name ?? ''),
    driverOptions: DriverConfig?.Options ?? {},
    options: { Target, Consistency, BindOptions, TmpfsOptions, Labels, NoCopy },
  };
}

function portOf(port: PortJson): PortView {
  const { Name, Protocol, TargetPort, PublishedPort, PublishMode: _, ...rest } = port;
  rest satisfies NoFields;
  return {
    published: PublishedPort ?? 0,
    target: TargetPort ?? 0,
    protocol: Protocol || 'tcp',
    addresses: hostAddressesOf({ name: Name }),
  };
}

/** The ids are omitted, because a spec from a file has none. */
function fileOf(reference: FileReferenceJson): FileView {
  const { File, Runtime, SecretName, ConfigName, SecretID: _, ConfigID: __, ...rest } = reference;
  rest satisfies NoFields;
  const name = SecretName ?? ConfigName ?? '';
  return { name, target: File?.Name ?? '', options: { File, Runtime } };
}
